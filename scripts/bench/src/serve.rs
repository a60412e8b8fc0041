//! `serve`: targets that are always up, so that the probing process can be measured on its own.

use anyhow::Result;
use recoup_engine::runtime::real_time;

use super::{cluster::Address, script::Mode, target::Target};

/// Prints the servers' addresses in one line of JSON, and serves until standard input ends.
pub fn run(count: usize) -> Result<()> {
    let runtime = real_time()?;
    let addresses = runtime.block_on(async {
        let mut addresses = Vec::new();
        for number in 0..u16::try_from(count)? {
            // Avoid the addresses that an accuracy measurement uses.
            let mut target =
                Target::open(0x8000 + number, Mode::Hang, true, std::time::Duration::ZERO).await?;
            let authority = target.authority().map(<[u8]>::to_vec);
            addresses.push(Address { name: format!("target-{number}"), url: target.url(), authority });
            tokio::spawn(async move { target.serve().await });
        }
        anyhow::Ok(addresses)
    })?;
    println!("{}", serde_json::to_string(&addresses)?);
    std::io::copy(&mut std::io::stdin(), &mut std::io::sink())?;
    runtime.shutdown_background();
    Ok(())
}
