//! Measures how much planted damage the judge finds: `cargo bench --bench sensitivity -- [SEED [RECORD...]]`.

#[path = "../tests/damage/mod.rs"]
mod damage;
#[path = "../tests/real/mod.rs"]
mod real;

use std::{error::Error, path::PathBuf};

use damage::{Damage, Sound};
use recoup_model::{random::SplitMix64, result::Verdict};

/// The number of cases of each type outside the declared impacts.
const CASES: usize = 250;

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1).filter(|argument| argument != "--bench");
    let seed: u64 = arguments
        .next()
        .map_or(Ok(3), |seed| seed.parse())
        .map_err(|_| "the first argument must be a seed, such as 1")?;
    let mut paths: Vec<PathBuf> = arguments.map(PathBuf::from).collect();
    if paths.is_empty() {
        paths.push(real::stored("state-1.34.3"));
    }
    let sound: Vec<Sound> = paths.iter().flat_map(|path| real::load(path)).filter_map(Sound::new).collect();
    let mut random = SplitMix64(seed);
    println!("{} passing experiments with canaries, seed {seed}", sound.len());
    for damage in Damage::ALL {
        let (mut cases, mut failed, mut within_impacts): (usize, usize, usize) = (0, 0, 0);
        for planted in
            sound.iter().cycle().take(CASES * 20).filter_map(|record| record.plant(damage, &mut random))
        {
            if planted.is_within_impact {
                within_impacts += 1;
                continue;
            }
            let result = planted.experiment.judged();
            match result.verdict {
                Verdict::Fail => failed += 1,
                verdict => println!("  {verdict}: {} {}", planted.description, result.explanation()),
            }
            cases += 1;
            if cases == CASES {
                break;
            }
        }
        println!(
            "{damage:?}: {failed} of {cases} failed; {within_impacts} more were within a declared impact"
        );
    }
    Ok(())
}
