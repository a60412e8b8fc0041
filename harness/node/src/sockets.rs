//! The TCP sockets of processes, read from /proc.

use std::{
    collections::BTreeMap,
    fs,
    net::{IpAddr, SocketAddr},
};

use crate::node::{Node, file_name, list};

/// States of a socket in /proc/PID/net/tcp.
pub const ESTABLISHED: u8 = 0x01;
pub const LISTEN: u8 = 0x0A;

#[derive(Clone, Copy, Debug)]
pub struct Socket {
    pub own: SocketAddr,
    pub peer: SocketAddr,
    state: u8,
    pub inode: u64,
}

impl Node {
    /// Returns all TCP sockets in a process's network namespace.
    pub fn sockets(&self, pid: u32) -> Vec<Socket> {
        let tables = ["tcp", "tcp6"].map(|table| self.text(&format!("/proc/{pid}/net/{table}")));
        tables.iter().flatten().flat_map(|table| table.lines()).filter_map(parse_socket).collect()
    }

    /// The file descriptors of a process's sockets, by their inodes.
    pub fn socket_files(&self, pid: u32) -> BTreeMap<u64, i32> {
        let files = list(&self.path(&format!("/proc/{pid}/fd")));
        let files = files.iter().filter_map(|file| file_name(file).parse().ok());
        files.filter_map(|file| Some((self.socket_of_file(pid, file)?, file))).collect()
    }

    /// The inode of the socket behind a file descriptor of a process.
    pub fn socket_of_file(&self, pid: u32, file: i32) -> Option<u64> {
        let link = fs::read_link(self.path(&format!("/proc/{pid}/fd/{file}"))).ok()?;
        link.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
    }

    /// Returns a process's outgoing connections with their file descriptors, excluding loopback connections.
    pub fn connections(&self, pid: u32) -> Vec<(i32, Socket)> {
        let files = self.socket_files(pid);
        let sockets = self.sockets(pid);
        let listens = |port| sockets.iter().any(|socket| socket.state == LISTEN && socket.own.port() == port);
        let opened = sockets.iter().filter(|socket| {
            socket.state == ESTABLISHED && !socket.peer.ip().is_loopback() && !listens(socket.own.port())
        });
        opened.filter_map(|socket| Some((*files.get(&socket.inode)?, *socket))).collect()
    }
}

/// Parses a line of /proc/PID/net/tcp. Returns `None` for the header line.
fn parse_socket(line: &str) -> Option<Socket> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [_, own, peer, state, _, _, _, _, _, inode, ..] = fields[..] else { return None };
    let state = u8::from_str_radix(state, 16).ok()?;
    let inode = inode.parse().ok()?;
    Some(Socket { own: parse_address(own)?, peer: parse_address(peer)?, state, inode })
}

/// Parses a hexadecimal address and port. The kernel prints the address as 32-bit words in host byte order.
fn parse_address(text: &str) -> Option<SocketAddr> {
    let (address, port) = text.split_once(':')?;
    let number = |digits: &[u8]| u32::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok();
    let numbers = address.as_bytes().chunks(8).map(number).collect::<Option<Vec<u32>>>()?;
    let bytes: Vec<u8> = numbers.into_iter().flat_map(u32::to_ne_bytes).collect();
    let ip = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(v4) => IpAddr::from(v4),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(&bytes[..]).ok()?).to_canonical(),
    };
    Some(SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_both_families_are_read() {
        let bytes = |ip: &str| match ip.parse().unwrap() {
            IpAddr::V4(ip) => ip.octets().to_vec(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        };
        let print = |ip: &str| {
            let numbers = bytes(ip)
                .chunks(4)
                .map(|four| u32::from_ne_bytes(four.try_into().unwrap()))
                .collect::<Vec<_>>();
            numbers.iter().map(|number| format!("{number:08X}")).collect::<String>() + ":192B"
        };
        for (ip, read) in [
            ("fc00::7", "[fc00::7]:6443"),
            ("::ffff:10.0.0.1", "10.0.0.1:6443"),
            ("10.0.0.1", "10.0.0.1:6443"),
        ] {
            assert_eq!(parse_address(&print(ip)).unwrap().to_string(), read);
        }
        assert!(parse_address("local_address").is_none());
    }
}
