//! Measures the hardware's limits, fsync latency and encryption rate, as a baseline for all
//! results.

use crate::stats::quantile_of;
use anyhow::Context;
use aws_lc_rs::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use std::fs::OpenOptions;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

/// Size of a small log entry.
const RECORD: [u8; 300] = [7; 300];
/// Number of records per disk measurement.
const SYNCS: usize = 200;
/// Duration of a CPU measurement.
const CRYPTO: Duration = Duration::from_millis(50);
/// Size of a TLS record.
const BLOCK: usize = 16 << 10;

/// Result of one measurement.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HardwareBaseline {
    /// Median time to append and fsync a record, in milliseconds.
    pub(crate) sync_p50: f64,
    /// 99th percentile of that.
    pub(crate) sync_p99: f64,
    /// Encryption rate of one core, in GB/s.
    pub(crate) aes: f64,
}

/// Measures the disk of `dir` and one core. Blocks for some hundreds of milliseconds.
pub(crate) fn measure(dir: &Path) -> anyhow::Result<HardwareBaseline> {
    let latencies = syncs(dir).with_context(|| format!("write to {}", dir.display()))?;
    Ok(HardwareBaseline {
        sync_p50: quantile_of(&latencies, 0.5),
        sync_p99: quantile_of(&latencies, 0.99),
        aes: aes().context("encrypt with AES-128-GCM")?,
    })
}

fn syncs(dir: &Path) -> std::io::Result<Vec<f64>> {
    let path = dir.join("yardstick");
    let mut file = OpenOptions::new().create(true).append(true).open(&path)?;
    let mut latencies = Vec::with_capacity(SYNCS);
    for _ in 0..SYNCS {
        let start = Instant::now();
        file.write_all(&RECORD)?;
        file.sync_data()?;
        latencies.push(start.elapsed().as_secs_f64() * 1e3);
    }
    std::fs::remove_file(&path)?;
    Ok(latencies)
}

fn aes() -> Result<f64, aws_lc_rs::error::Unspecified> {
    let key = LessSafeKey::new(UnboundKey::new(&AES_128_GCM, &[1; 16])?);
    let mut block = vec![0; BLOCK];
    let (start, mut blocks) = (Instant::now(), 0u32);
    while start.elapsed() < CRYPTO {
        let nonce = Nonce::assume_unique_for_key([0; 12]);
        // A constant nonce, since nothing of this is ever sent.
        drop(key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut block)?);
        blocks += 1;
    }
    let bytes = f64::from(blocks) * 16.0 * 1024.0;
    Ok(bytes / start.elapsed().as_secs_f64() / 1e9)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_measurement_has_results_and_leaves_no_files() {
        let dir = tempfile::tempdir().unwrap();
        let found = measure(dir.path()).unwrap();
        assert!(found.sync_p50 > 0.0 && found.sync_p99 >= found.sync_p50);
        assert!(found.aes > 0.0);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
