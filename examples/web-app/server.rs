//! The shop's web server. It takes five seconds to start, and then responds to every request with HTTP 200.

use std::{
    io::{self, BufRead, BufReader, Write},
    net::{TcpListener, TcpStream},
    thread,
    time::Duration,
};

fn main() -> io::Result<()> {
    thread::sleep(Duration::from_secs(5));
    for connection in TcpListener::bind("0.0.0.0:8080")?.incoming().flatten() {
        thread::spawn(move || serve(&connection));
    }
    Ok(())
}

fn serve(mut connection: &TcpStream) -> io::Result<()> {
    for line in BufReader::new(connection).lines() {
        if line?.is_empty() {
            connection.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nopen\n")?;
        }
    }
    Ok(())
}
