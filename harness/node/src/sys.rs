//! Wrappers for the libc calls that the standard library lacks: signals, scheduling priority, socket options,
//! and polling with microsecond precision. This module contains all of recoup's unsafe code.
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

/// Sends a signal to a process. Signal 0 only checks for permission.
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

/// Installs a handler for SIGTERM and SIGINT, so that they set [`is_terminated`] instead of terminating the
/// process.
pub fn catch_termination() {
    for number in [libc::SIGTERM, libc::SIGINT] {
        // SAFETY: the handler only stores to an atomic, which is async-signal-safe.
        unsafe { libc::signal(number, note_termination as *const () as libc::sighandler_t) };
    }
}

pub fn is_terminated() -> bool {
    TERMINATED.load(Ordering::Relaxed)
}

/// The Linux-only calls for delaying packets.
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

    /// The buffer size for messages that arrive while the process is not scheduled. Each message uses about 1
    /// KiB.
    const RECEIVE_BUFFER: c_int = 32 << 20;

    /// Opens a non-blocking netlink socket for the netfilter queues in this network namespace.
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

    /// Waits until the socket is readable, `limit` has elapsed, or a signal arrives.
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

    /// Raises the process's scheduling priority as far as permitted, because scheduling latency adds to the
    /// packet delay.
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

/// Stubs for other systems. The agent runs only on Linux, but `cargo build` compiles every workspace member
/// for the host.
#[cfg(not(target_os = "linux"))]
mod queue {
    use std::{fs::File, io, time::Duration};

    fn unsupported() -> io::Error {
        io::Error::new(io::ErrorKind::Unsupported, "packets can be delayed only on Linux")
    }

    /// Always fails with `Unsupported`.
    pub fn open_queue_socket() -> io::Result<File> {
        Err(unsupported())
    }

    /// Always fails with `Unsupported`.
    pub fn wait_readable(_: &File, _: Duration) -> io::Result<()> {
        Err(unsupported())
    }

    /// Does nothing.
    pub fn raise_priority() {}
}

/// The Linux-only calls for the relay.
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

    /// Takes ownership of the file descriptor that a system call returned.
    fn own(result: libc::c_long) -> io::Result<OwnedFd> {
        let fd = check(result as c_int)?;
        // SAFETY: the descriptor is new, and nobody else owns it.
        Ok(unsafe { OwnedFd::from_raw_fd(fd) })
    }

    /// Returns a connection's destination before DNAT (`SO_ORIGINAL_DST`).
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

    /// Moves the calling thread into the network namespace at the given path.
    pub fn enter_network(namespace: &std::path::Path) -> io::Result<()> {
        let namespace = File::open(namespace)?;
        // SAFETY: no memory is passed.
        check(unsafe { libc::setns(namespace.as_raw_fd(), libc::CLONE_NEWNET) }).map(drop)
    }

    /// Makes closing the stream send a TCP reset.
    pub fn reset_on_close(stream: &TcpStream) -> io::Result<()> {
        set_option(stream, libc::SOL_SOCKET, libc::SO_LINGER, &libc::linger { l_onoff: 1, l_linger: 0 })
    }

    /// Attaches a socket filter that drops all incoming packets without acknowledging them.
    pub fn ignore_packets(stream: &TcpStream) -> io::Result<()> {
        let mut accept_nothing = libc::sock_filter { code: libc::BPF_RET as u16, jt: 0, jf: 0, k: 0 };
        let program = libc::sock_fprog { len: 1, filter: &raw mut accept_nothing };
        set_option(stream, libc::SOL_SOCKET, libc::SO_ATTACH_FILTER, &program)
    }

    /// Shuts down another process's connection, if its descriptor `file` still refers to the socket `inode`.
    ///
    /// Requires Linux 5.6: <https://man7.org/linux/man-pages/man2/pidfd_getfd.2.html>.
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

/// Stubs for other systems, which always fail with `Unsupported`.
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
