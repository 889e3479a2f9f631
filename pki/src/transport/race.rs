//! Tries several addresses without waiting for a dead one ("happy eyeballs").

use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// Starts each attempt when an earlier one has failed or had its `head_start`, and returns the first
/// success. A slow attempt goes on meanwhile, since the others may be worse.
///
/// # Errors
/// Those of all attempts, in their order.
pub async fn first_success<T: Send + 'static, E: Send + 'static>(
    attempts: Vec<impl Future<Output = Result<T, E>> + Send + 'static>,
    head_start: Duration,
) -> Result<T, Vec<E>> {
    let mut waiting = attempts.into_iter().enumerate();
    // Dropping it ends the attempts that have lost.
    let mut running = JoinSet::new();
    let mut errors = BTreeMap::new();
    loop {
        if let Some((place, attempt)) = waiting.next() {
            running.spawn(async move { (place, attempt.await) });
        }
        let ended = tokio::select! {
            ended = running.join_next() => ended,
            () = sleep(head_start), if waiting.len() > 0 => continue,
        };
        match ended {
            None => return Err(errors.into_values().collect()),
            Some(Ok((_, Ok(value)))) => return Ok(value),
            Some(Ok((place, Err(error)))) => drop(errors.insert(place, error)),
            Some(Err(_)) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;

    /// Races attempts that end after so many seconds, and returns the result and its time.
    async fn race(attempts: &[(u64, Result<char, char>)]) -> (Result<char, Vec<char>>, u64) {
        let attempt = |(seconds, result)| async move {
            sleep(Duration::from_secs(seconds)).await;
            result
        };
        let attempts = attempts.iter().copied().map(attempt).collect();
        let started = Instant::now();
        (first_success(attempts, Duration::from_secs(2)).await, started.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn a_dead_address_costs_its_head_start_and_a_slow_one_can_still_win() {
        assert_eq!(race(&[(1, Ok('a')), (0, Ok('b'))]).await, (Ok('a'), 1));
        assert_eq!(race(&[(9, Err('a')), (1, Ok('b'))]).await, (Ok('b'), 3));
        assert_eq!(race(&[(0, Err('a')), (1, Ok('b'))]).await, (Ok('b'), 1));
        assert_eq!(race(&[(4, Ok('a')), (0, Err('b'))]).await, (Ok('a'), 4));
        assert_eq!(race(&[(5, Err('a')), (0, Err('b'))]).await, (Err(vec!['a', 'b']), 5));
    }
}
