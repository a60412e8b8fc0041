//! The node's lock, held by the process that uses the cluster.

use std::{
    fs::{self, File, TryLockError},
    io::{self, Read, Write},
    path::Path,
    time::Duration,
};

use recoup_action::time::Span;
use recoup_node::{LOCK, LockResponse};

use crate::{
    error::{Result, with_path},
    node::{Node, create_folder_of, to_json},
};

/// Tries to acquire the lock, writes the result to `output`, and holds the lock until `input` is closed.
///
/// The lock cannot go stale: `input` is closed if the caller dies, and the kernel releases the lock if the
/// agent dies.
pub fn hold(node: &Node, holder: &str, input: &mut impl Read, mut output: impl Write) -> Result<()> {
    let path = node.path(LOCK);
    create_folder_of(&path)?;
    let file = File::options().append(true).create(true).open(&path).map_err(with_path(&path))?;
    let mut response = |response: &LockResponse| {
        let text = to_json(response)?;
        // Fails if the caller is gone.
        let _ = writeln!(output, "{text}").and_then(|()| output.flush());
        Ok(())
    };
    // Retry, because `Node::clean_up` in another agent briefly takes the lock to test it.
    let mut retries = 0..5;
    let locked = loop {
        match file.try_lock() {
            Err(TryLockError::WouldBlock) if retries.next().is_some() => {
                node.pause(Duration::from_millis(20))
            }
            result => break result,
        }
    };
    match locked {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            return response(&LockResponse::Held { by: fs::read_to_string(&path).unwrap_or_default() });
        }
        Err(TryLockError::Error(error)) => return Err(with_path(&path)(error)),
    }
    let freed = path.with_added_extension("free");
    let free_for = read_free_time(node, &freed);
    fs::write(&path, format!("{holder}\n")).map_err(with_path(&path))?;
    response(&LockResponse::Taken { free_for })?;
    let _ = io::copy(input, &mut io::sink());
    fs::write(&freed, node.uptime().written()).map_err(with_path(&freed))
}

/// Returns how long the lock has been free, or `None` if it was never held or the host has rebooted since.
fn read_free_time(node: &Node, freed: &Path) -> Option<Span> {
    let since: Span = fs::read_to_string(freed).ok()?.trim().parse().ok()?;
    node.uptime().0.checked_sub(since.0).map(Span)
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;
    use crate::node::tests::FakeNode;

    fn try_hold(fake: &FakeNode, holder: &str, input: &mut impl Read) -> LockResponse {
        let mut output = Vec::new();
        hold(&fake.node, holder, input, &mut output).unwrap();
        serde_json::from_slice(&output).unwrap()
    }

    #[test]
    fn a_lock_has_one_holder_until_its_input_ends_and_knows_how_long_it_was_free() {
        let fake = FakeNode::new();
        let (mut reader, writer) = io::pipe().unwrap();
        thread::scope(|scope| {
            let first = scope.spawn(|| try_hold(&fake, "first", &mut reader));
            while fake.node.text(LOCK).as_deref() != Some("first\n") {
                thread::sleep(Duration::from_millis(5));
            }
            assert_eq!(
                try_hold(&fake, "second", &mut io::empty()),
                LockResponse::Held { by: "first\n".into() }
            );
            drop(writer);
            assert!(matches!(first.join().unwrap(), LockResponse::Taken { .. }));
        });
        thread::sleep(Duration::from_millis(50));
        let third = try_hold(&fake, "third", &mut io::empty());
        let LockResponse::Taken { free_for: Some(time) } = third else { panic!("{third:?}") };
        assert!(time >= Span::millis(30), "{time:?}");
        // Simulate a reboot of the host.
        fake.write("/kind/recoup/lock.free", "100000000s");
        assert_eq!(try_hold(&fake, "fourth", &mut io::empty()), LockResponse::Taken { free_for: None });
    }
}
