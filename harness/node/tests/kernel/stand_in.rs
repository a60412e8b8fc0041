//! A stand-in for a component, which runs until it is killed. `spin` uses one CPU, `write FILE` writes and
//! syncs like a write-ahead log, and `serve ADDRESS:PORT…` accepts TCP connections and echoes UDP datagrams.

use std::{
    env,
    fs::File,
    hint, io,
    net::{TcpListener, UdpSocket},
    os::unix::fs::FileExt as _,
    thread,
};

fn main() -> io::Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["spin"] => loop {
            hint::black_box(());
        },
        ["write", path] => {
            let file = File::create(path)?;
            loop {
                file.write_all_at(&[1; 4096], 0)?;
                file.sync_data()?;
            }
        }
        ["serve", ref addresses @ ..] => {
            addresses.iter().try_for_each(|address| respond(address))?;
            loop {
                thread::park();
            }
        }
        _ => Err(io::Error::other("usage: spin | write FILE | serve ADDRESS:PORT…")),
    }
}

fn respond(address: &str) -> io::Result<()> {
    let udp = UdpSocket::bind(address)?;
    let tcp = TcpListener::bind(address)?;
    thread::spawn(move || tcp.incoming().for_each(drop));
    thread::spawn(move || {
        let mut datagram = [0; 1500];
        while let Ok((length, sender)) = udp.recv_from(&mut datagram) {
            let _ = udp.send_to(&datagram[..length], sender);
        }
    });
    Ok(())
}
