//! Creates CPU contention with one busy loop per core, optionally with pauses.

use std::{
    hint::black_box,
    thread,
    time::{Duration, Instant},
};

use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

use super::per_core::PerCore;

/// The mean length of one cycle of work and pause.
const TURN: Duration = Duration::from_millis(4);

/// Uses `share` of every core until the returned value is dropped.
pub fn burners(share: f64) -> PerCore {
    PerCore::start(move |core| {
        // Avoid synchronizing with other threads or with a probe period.
        let mut rng = StdRng::seed_from_u64(u64::from(core));
        move || {
            let turn = TURN.mul_f64(rng.random_range(0.5..1.5));
            let begun = Instant::now();
            let burnt = turn.mul_f64(share);
            while begun.elapsed() < burnt {
                burn();
            }
            if share < 1.0 {
                thread::sleep(turn.saturating_sub(burnt));
            }
        }
    })
}

fn burn() {
    let mut number = 1_u64;
    for _ in 0..10_000 {
        number = black_box(number.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    }
}
