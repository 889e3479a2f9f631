//! Limits concurrency fairly across routes, so that a queue on one route does not block the others.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::oneshot;

/// A semaphore that hands its permits to waiting routes in round-robin order.
#[derive(Clone, Debug)]
pub(crate) struct FairSemaphore(Arc<Mutex<Queue>>);

#[derive(Debug)]
struct Queue {
    free: usize,
    /// Waiters by route. The first route is served next.
    routes: VecDeque<(u64, VecDeque<oneshot::Sender<Permit>>)>,
}

/// A permit, released when dropped.
#[derive(Debug)]
pub(crate) struct Permit(FairSemaphore);

impl FairSemaphore {
    pub(crate) fn new(permits: usize) -> Self {
        Self(Arc::new(Mutex::new(Queue { free: permits, routes: VecDeque::new() })))
    }

    /// Waits for a permit. Never returns `None` if the semaphore has any permits.
    pub(crate) async fn wait(&self, route: u64) -> Option<Permit> {
        let granted = {
            let mut queue = self.0.lock();
            if let Some(left) = queue.free.checked_sub(1) {
                queue.free = left;
                return Some(Permit(self.clone()));
            }
            queue.join(route)
        };
        granted.await.ok()
    }
}

impl Queue {
    fn join(&mut self, route: u64) -> oneshot::Receiver<Permit> {
        let (waiter, granted) = oneshot::channel();
        match self.routes.iter_mut().find(|(known, _)| *known == route) {
            Some((_, waiting)) => waiting.push_back(waiter),
            None => self.routes.push_back((route, [waiter].into())),
        }
        granted
    }

    /// Returns the next waiter, skipping canceled ones.
    fn next(&mut self) -> Option<oneshot::Sender<Permit>> {
        while let Some((route, mut waiting)) = self.routes.pop_front() {
            waiting.retain(|waiter| !waiter.is_closed());
            let next = waiting.pop_front();
            if !waiting.is_empty() {
                self.routes.push_back((route, waiting));
            }
            if next.is_some() {
                return next;
            }
        }
        None
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let next = {
            let mut queue = self.0.0.lock();
            let next = queue.next();
            queue.free += usize::from(next.is_none());
            next
        };
        // If that waiter was just canceled, the permit is dropped again and goes to the next one.
        drop(next.map(|next| next.send(Permit(self.0.clone()))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use std::pin::Pin;

    fn look<F: Future>(waiting: &mut Pin<Box<F>>) -> Option<F::Output> {
        waiting.as_mut().now_or_never()
    }

    #[tokio::test]
    async fn a_queue_on_one_route_does_not_block_the_others() {
        let semaphore = FairSemaphore::new(1);
        let mut permit = semaphore.wait(1).await;
        let mut waiting = [1, 1, 1, 2].map(|route| Box::pin(semaphore.wait(route)));
        assert!(waiting.iter_mut().all(|one| look(one).is_none()));
        let [one, two, three, other] = &mut waiting;
        for next in [one, other, two, three] {
            assert!(look(next).is_none());
            drop(permit);
            permit = look(next).unwrap();
        }
    }

    #[tokio::test]
    async fn the_permit_of_a_canceled_waiter_goes_to_the_next() {
        let semaphore = FairSemaphore::new(1);
        let permit = semaphore.wait(1).await;
        let [mut before, mut after] = [1, 1].map(|route| Box::pin(semaphore.wait(route)));
        assert!(look(&mut before).is_none() && look(&mut after).is_none());
        drop(before);
        drop(permit);
        // It was granted the permit, but is never polled again.
        drop(after);
        assert!(semaphore.wait(2).now_or_never().is_some());
    }
}
