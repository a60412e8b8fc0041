//! The few calls of the C library that the standard library lacks: signals, priority, netlink sockets, and waiting with a
//! precision of microseconds. All unsafe code of recoup is here.
#![expect(unsafe_code, reason = "the standard library neither sends signals nor has netlink sockets")]

use std::{
    ffi::c_int,
    io,
    sync::atomic::{AtomicBool, Ordering},
};

pub use queue::{open_queue_socket, raise_priority, wait_readable};

fn check(result: c_int) -> io::Result<c_int> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

/// Sends the signal with that number to a process. 0 only tests whether this process may do that.
pub fn send_signal(pid: u32, number: c_int) -> io::Result<()> {
    let pid = c_int::try_from(pid).map_err(io::Error::other)?;
    // SAFETY: no memory is passed.
    check(unsafe { libc::kill(pid, number) }).map(drop)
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

    use super::check;

    /// Room for what arrives while the program is not scheduled: a message takes about 1 KiB of it.
    const RECEIVE_BUFFER: c_int = 32 << 20;

    /// Opens a socket to the kernel's packet queues in this network namespace. Reading it never blocks.
    pub fn open_queue_socket() -> io::Result<File> {
        let kind = libc::SOCK_RAW | libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;
        // SAFETY: no memory is passed.
        let fd = check(unsafe { libc::socket(libc::AF_NETLINK, kind, libc::NETLINK_NETFILTER) })?;
        // SAFETY: the descriptor was created a moment ago, and nobody else owns it.
        let socket = unsafe { File::from_raw_fd(fd) };
        let set = |level, name, value: c_int| {
            let length = libc::socklen_t::try_from(size_of::<c_int>()).unwrap_or(0);
            // SAFETY: the value lives through the call and has the length that is passed.
            check(unsafe { libc::setsockopt(fd, level, name, (&raw const value).cast(), length) })
        };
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
