//! Seeded random numbers that are the same on every host and in every version.

use std::time::Duration;

/// `SplitMix64` (Steele, Lea and Flood 2014), with its state.
#[derive(Clone, Copy, Debug, Default)]
pub struct SplitMix64(pub u64);

impl SplitMix64 {
    /// The next number.
    pub fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// A uniformly distributed duration between the two bounds.
    pub fn between(&mut self, low: Duration, high: Duration) -> Duration {
        let parts = u32::try_from(self.draw() >> 48).unwrap_or(0);
        low + (high - low) * parts / (1 << 16)
    }
}

/// Hashes a number to a pseudo-random one.
pub fn mixed(number: u64) -> u64 {
    SplitMix64(number).draw()
}
