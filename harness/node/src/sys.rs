//! The few calls of the C library that the standard library lacks: signals, priority, sockets, and waiting with a
//! precision of microseconds. All unsafe code of recoup is here.
#![expect(unsafe_code, reason = "the standard library neither sends signals nor has netlink sockets")]

use std::{
    ffi::c_int,
    io,
    sync::atomic::{AtomicBool, Ordering},
};

pub use queue::{open_queue_socket, raise_priority, wait_readable};
pub use tcp::{
    connect_with_mark, enter_network, ignore_packets, original_destination, reset_on_close, shut_down_socket,
};

fn check(result: c_int) -> io::Result<c_int> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

/// Sends the signal with that number to a process. 0 only tests whether this process may do that.
pub fn send_signal(pid: u32, number: c_int) -> io::Result<()> {
    let pid = c_int::try_from(pid).map_err(io::Error::other)?;
    // SAFETY: no memory is passed.
    check(unsafe { libc::kill(pid, number) }).map(drop)
}

/// Sets an option of a socket.
#[cfg(target_os = "linux")]
fn set_option<T>(socket: &impl std::os::fd::AsRawFd, level: c_int, name: c_int, value: &T) -> io::Result<()> {
    let value = std::ptr::from_ref(value).cast();
    let length = size_of::<T>() as libc::socklen_t;
    // SAFETY: the value lives through the call and has the length that is passed.
    check(unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, value, length) }).map(drop)
}

static TERMINATED: AtomicBool = AtomicBool::new(false);

extern "C" fn note_termination(_: c_int) {
    TERMINATED.store(true, Ordering::Relaxed);
}

/// From now on SIGTERM and SIGINT do not end the process, but [`is_terminated`] is true after them.
pub fn catch_termination() {
    for number in [libc::SIGTERM, libc::SIGINT] {
        // SAFETY: the handler only stores to an atomic, which a handler may do.
        unsafe { libc::signal(number, note_termination as *const () as libc::sighandler_t) };
    }
}

pub fn is_terminated() -> bool {
    TERMINATED.load(Ordering::Relaxed)
}

/// The calls for delaying packets, which only Linux has.
#[cfg(target_os = "linux")]
mod queue {
    use std::{
        ffi::c_int,
        fs::File,
        io,
        os::fd::{AsRawFd as _, FromRawFd as _},
        time::Duration,
    };

    use super::{check, set_option};

    /// Room for what arrives while the program is not scheduled: a message takes about 1 KiB of it.
    const RECEIVE_BUFFER: c_int = 32 << 20;

    /// Opens a socket to the kernel's packet queues in this network namespace. Reading it never blocks.
    pub fn open_queue_socket() -> io::Result<File> {
        let kind = libc::SOCK_RAW | libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;
        // SAFETY: no memory is passed.
        let fd = check(unsafe { libc::socket(libc::AF_NETLINK, kind, libc::NETLINK_NETFILTER) })?;
        // SAFETY: the descriptor was created a moment ago, and nobody else owns it.
        let socket = unsafe { File::from_raw_fd(fd) };
        let set = |level, name, value: c_int| set_option(&socket, level, name, &value);
        // Packets that do not fit into the buffer pass without being held; reading does not fail.
        set(libc::SOL_NETLINK, libc::NETLINK_NO_ENOBUFS, 1)?;
        // Needs root; otherwise the default size has to suffice.
        let _ = set(libc::SOL_SOCKET, libc::SO_RCVBUFFORCE, RECEIVE_BUFFER);
        Ok(socket)
    }

    /// Waits until the socket has something to read, the time is over or a signal arrives.
    pub fn wait_readable(socket: &File, limit: Duration) -> io::Result<()> {
        let mut fds = libc::pollfd { fd: socket.as_raw_fd(), events: libc::POLLIN, revents: 0 };
        let limit = libc::timespec {
            tv_sec: i64::try_from(limit.as_secs()).unwrap_or(i64::MAX),
            tv_nsec: limit.subsec_nanos().into(),
        };
        // SAFETY: one descriptor and one time, both alive through the call; a null mask is allowed.
        match check(unsafe { libc::ppoll(&raw mut fds, 1, &raw const limit, std::ptr::null()) }) {
            Err(error) if error.kind() != io::ErrorKind::Interrupted => Err(error),
            _ => Ok(()),
        }
    }

    /// Gives this process priority over others, as far as the system permits: packets wait for it.
    pub fn raise_priority() {
        let lowest_realtime_priority: c_int = 1;
        // SAFETY: Linux reads one int of `sched_param`, which lives through the call; the other call takes no memory.
        unsafe {
            let priority = (&raw const lowest_realtime_priority).cast();
            if libc::sched_setscheduler(0, libc::SCHED_FIFO, priority) != 0 {
                libc::setpriority(libc::PRIO_PROCESS, 0, -20);
            }
        }
    }
}

/// The agent runs only on Linux, but `cargo build` compiles every member of the workspace for the machine that it runs on.
#[cfg(not(target_os = "linux"))]
mod queue {
    use std::{fs::File, io, time::Duration};

    fn unsupported() -> io::Error {
        io::Error::new(io::ErrorKind::Unsupported, "packets can be delayed only on Linux")
    }

    /// Fails.
    pub fn open_queue_socket() -> io::Result<File> {
        Err(unsupported())
    }

    /// Fails.
    pub fn wait_readable(_: &File, _: Duration) -> io::Result<()> {
        Err(unsupported())
    }

    /// Does nothing.
    pub fn raise_priority() {}
}

/// The calls of the relay, which only Linux has.
#[cfg(target_os = "linux")]
mod tcp {
    use std::{
        ffi::c_int,
        fs::File,
        io,
        net::{IpAddr, Shutdown, SocketAddr, TcpStream},
        os::{
            fd::{AsRawFd as _, FromRawFd as _, OwnedFd},
            unix::fs::MetadataExt as _,
        },
    };

    use super::{check, set_option};

    /// A `sockaddr_in` or a `sockaddr_in6`: the family, the port, and the address from byte 4 or 8.
    type RawAddress = [u8; 28];

    /// Takes the descriptor that a call has just created.
    fn own(result: libc::c_long) -> io::Result<OwnedFd> {
        let fd = check(result as c_int)?;
        // SAFETY: the descriptor is new, and nobody else owns it.
        Ok(unsafe { OwnedFd::from_raw_fd(fd) })
    }

    /// The address that a connection was meant for before the packet filter redirected it.
    pub fn original_destination(stream: &TcpStream) -> io::Result<SocketAddr> {
        let is_v6 = stream.local_addr()?.is_ipv6();
        let level = if is_v6 { libc::SOL_IPV6 } else { libc::SOL_IP };
        let mut raw = RawAddress::default();
        let mut length = size_of::<RawAddress>() as libc::socklen_t;
        let fd = stream.as_raw_fd();
        let name = libc::SO_ORIGINAL_DST;
        // SAFETY: the buffer lives through the call and has the length that is passed.
        check(unsafe { libc::getsockopt(fd, level, name, raw.as_mut_ptr().cast(), &raw mut length) })?;
        let ip = match is_v6 {
            true => IpAddr::from(std::array::from_fn::<u8, 16, _>(|n| raw[8 + n])),
            false => IpAddr::from([raw[4], raw[5], raw[6], raw[7]]),
        };
        Ok(SocketAddr::new(ip, u16::from_be_bytes([raw[2], raw[3]])))
    }

    /// Opens a connection whose packets have this mark.
    pub fn connect_with_mark(to: SocketAddr, mark: u32) -> io::Result<TcpStream> {
        let family = if to.is_ipv6() { libc::AF_INET6 } else { libc::AF_INET };
        let mut raw = RawAddress::default();
        raw[..2].copy_from_slice(&(family as u16).to_ne_bytes());
        raw[2..4].copy_from_slice(&to.port().to_be_bytes());
        match to.ip() {
            IpAddr::V4(ip) => raw[4..8].copy_from_slice(&ip.octets()),
            IpAddr::V6(ip) => raw[8..24].copy_from_slice(&ip.octets()),
        }
        // SAFETY: no memory is passed.
        let socket = own(unsafe { libc::socket(family, libc::SOCK_STREAM | libc::SOCK_CLOEXEC, 0) }.into())?;
        set_option(&socket, libc::SOL_SOCKET, libc::SO_MARK, &mark)?;
        // SAFETY: the address lives through the call and has the length that is passed.
        check(unsafe {
            libc::connect(socket.as_raw_fd(), raw.as_ptr().cast(), raw.len() as libc::socklen_t)
        })?;
        Ok(socket.into())
    }

    /// Moves this thread into the network namespace with that file.
    pub fn enter_network(namespace: &std::path::Path) -> io::Result<()> {
        let namespace = File::open(namespace)?;
        // SAFETY: no memory is passed.
        check(unsafe { libc::setns(namespace.as_raw_fd(), libc::CLONE_NEWNET) }).map(drop)
    }

    /// Closing it will reset the connection.
    pub fn reset_on_close(stream: &TcpStream) -> io::Result<()> {
        set_option(stream, libc::SOL_SOCKET, libc::SO_LINGER, &libc::linger { l_onoff: 1, l_linger: 0 })
    }

    /// From now on, the kernel drops the connection's packets without acknowledging them.
    pub fn ignore_packets(stream: &TcpStream) -> io::Result<()> {
        let mut accept_nothing = libc::sock_filter { code: libc::BPF_RET as u16, jt: 0, jf: 0, k: 0 };
        let program = libc::sock_fprog { len: 1, filter: &raw mut accept_nothing };
        set_option(stream, libc::SOL_SOCKET, libc::SO_ATTACH_FILTER, &program)
    }

    /// Ends a connection of another process, if this file descriptor still is the socket with that inode.
    pub fn shut_down_socket(pid: u32, file: c_int, inode: u64) -> io::Result<()> {
        // SAFETY: no memory is passed.
        let process = own(unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) })?;
        // SAFETY: no memory is passed.
        let copy =
            File::from(own(unsafe { libc::syscall(libc::SYS_pidfd_getfd, process.as_raw_fd(), file, 0) })?);
        if copy.metadata()?.ino() != inode {
            return Ok(());
        }
        TcpStream::from(OwnedFd::from(copy)).shutdown(Shutdown::Both)
    }
}

/// As for `queue`: all of these fail.
#[cfg(not(target_os = "linux"))]
mod tcp {
    use std::{
        io::{ErrorKind::Unsupported, Result},
        net::{SocketAddr, TcpStream},
    };

    pub fn original_destination(_: &TcpStream) -> Result<SocketAddr> {
        Err(Unsupported.into())
    }

    pub fn connect_with_mark(_: SocketAddr, _: u32) -> Result<TcpStream> {
        Err(Unsupported.into())
    }

    pub fn enter_network(_: &std::path::Path) -> Result<()> {
        Err(Unsupported.into())
    }

    pub fn reset_on_close(_: &TcpStream) -> Result<()> {
        Err(Unsupported.into())
    }

    pub fn ignore_packets(_: &TcpStream) -> Result<()> {
        Err(Unsupported.into())
    }

    pub fn shut_down_socket(_: u32, _: i32, _: u64) -> Result<()> {
        Err(Unsupported.into())
    }
}
