//! Checks a property on one input per seed, and saves the failing inputs.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    env, fs,
    panic::{self, AssertUnwindSafe},
    path::Path,
    sync::Once,
    time::{Duration, Instant},
};

use recoup_model::time::Span;

use crate::mutation::Mutator;

/// An input that takes longer counts as a hang, even on a busy host.
const SLOW: Duration = Duration::from_secs(30);

thread_local! {
    /// The location and message of the property's panic. `None` while no property runs on this thread.
    static PANIC: RefCell<Option<(String, String)>> = const { RefCell::new(None) };
}

/// Checks `cases` inputs. The property panics if it does not hold, and tells whether the input was accepted.
pub fn check(
    name: &str,
    cases: u64,
    input: impl Fn(&mut Mutator) -> Vec<u8>,
    property: impl Fn(&[u8]) -> bool,
) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            let place = info.location().map(ToString::to_string).unwrap_or_default();
            let message = info.payload_as_str().unwrap_or_default().to_owned();
            if PANIC.with_borrow_mut(|slot| slot.as_mut().map(|slot| *slot = (place, message))).is_none() {
                usual(info);
            }
        }));
    });
    let length = env::var("RECOUP_FUZZ").ok().map(|text| text.parse::<Span>().unwrap().0);
    let first: u64 = env::var("RECOUP_FUZZ_SEED").map_or(0, |text| text.parse().unwrap());
    let began = Instant::now();
    let mut failures = BTreeMap::new();
    let mut done = 0;
    let mut accepted = 0;
    while length.map_or(done < cases, |length| began.elapsed() < length) {
        let seed = first + done;
        let bytes = input(&mut Mutator::new(seed));
        let started = Instant::now();
        PANIC.set(Some(Default::default()));
        let outcome = panic::catch_unwind(AssertUnwindSafe(|| property(&bytes)));
        let panicked = PANIC.take().filter(|_| outcome.is_err());
        let slow =
            (started.elapsed() > SLOW).then(|| ("time".to_owned(), format!("{:?}", started.elapsed())));
        if let Some((place, message)) = panicked.or(slow) {
            failures.entry(place).or_insert_with_key(|place| {
                let kept = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}-{seed}"));
                fs::write(&kept, &bytes).unwrap();
                eprintln!("{place}: {message}\n  RECOUP_FUZZ_SEED={seed}, input in {}", kept.display());
            });
        }
        done += 1;
        accepted += u64::from(outcome.unwrap_or(false));
    }
    eprintln!("{name}: {done} inputs from seed {first} in {:.0?}, {accepted} accepted", began.elapsed());
    assert!(failures.is_empty(), "the property failed at {:?}", failures.keys());
    assert!(accepted * 20 > done && accepted < done, "the mutations are too coarse or too fine");
}
