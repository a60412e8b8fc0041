//! Tunnels a remote client's TCP connection through the node's network. The client handles HTTP and TLS.

use std::{
    io::{self, BufReader},
    net::{Shutdown, SocketAddr, TcpStream},
    thread,
    time::Duration,
};

use recoup_node::FetchResult;

use super::{
    fetch::{measure, while_doing},
    http::{STACK, write_response},
};

/// Connects to `address`, reports the result to the client, and then copies data in both directions until
/// either side closes.
pub fn relay(client: &mut BufReader<&TcpStream>, address: SocketAddr, timeout: Duration) -> io::Result<()> {
    let mut server = None;
    let connected = measure(timeout, |_| {
        server = Some(TcpStream::connect_timeout(&address, timeout).map_err(while_doing("connect"))?);
        Ok(FetchResult { ok: true, status: 200, ..FetchResult::default() })
    });
    let stream = *client.get_ref();
    write_response(stream, &(200, serde_json::to_string(&connected)?), server.is_some())?;
    let Some(server) = server else { return Ok(()) };
    server.set_nodelay(true)?;
    // When one direction finishes, shut down both sockets to unblock the other.
    let close = |_: io::Result<u64>| [stream, &server].map(|one| one.shutdown(Shutdown::Both).is_ok());
    thread::scope(|scope| {
        let back = || close(io::copy(&mut &server, &mut &*stream));
        thread::Builder::new().stack_size(STACK).spawn_scoped(scope, back)?;
        close(io::copy(client, &mut &server));
        Ok(())
    })
}
