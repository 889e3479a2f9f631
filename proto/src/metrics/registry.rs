//! Registers the components that have metrics, and renders them as one page.

use crate::metrics::{Kind, Page};
use futures::future::{BoxFuture, join_all};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// A component that has metrics.
pub trait Source: Send + Sync + 'static {
    /// Renders its current metrics.
    fn page(&self) -> BoxFuture<'_, Page>;
}

type Sources = BTreeMap<&'static str, Arc<dyn Source>>;

/// The metric sources, by name. Clones share them.
#[derive(Clone, Default)]
pub struct Registry(Arc<Mutex<Sources>>);

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.lock().keys()).finish()
    }
}

impl Registry {
    /// Registers a source until the result is dropped, replacing any with the same name.
    #[must_use]
    pub fn add(&self, name: &'static str, source: Arc<dyn Source>) -> Registration {
        self.lock().insert(name, Arc::clone(&source));
        Registration { registry: self.clone(), name, source }
    }

    /// Returns the source with this name.
    pub fn source(&self, name: &str) -> Option<Arc<dyn Source>> {
        self.lock().get(name).cloned()
    }

    /// Renders all sources. One that takes longer than `limit` is omitted, and the page reports
    /// that.
    pub async fn page(&self, limit: Duration) -> Page {
        let sources = self.lock().clone();
        let written = join_all(sources.into_iter().map(async |(name, source)| {
            let started = Instant::now();
            let page = timeout(limit, source.page()).await;
            (name, page.ok(), started.elapsed())
        }));
        let (mut page, written) = (Page::default(), written.await);
        for (_, part, _) in &written {
            part.iter().for_each(|part| page.append(part));
        }
        let mut complete = page.family(
            Kind::Gauge,
            "weft_scrape_success",
            "Whether this source's metrics are included. A source that times out is omitted.",
        );
        for (name, part, _) in &written {
            complete.sample(&[("part", name)], part.is_some());
        }
        let mut took = page.family(
            Kind::Gauge,
            "weft_scrape_duration_seconds",
            "Time taken to collect this source's metrics.",
        );
        for (name, _, duration) in &written {
            took.sample(&[("part", name)], *duration);
        }
        page
    }

    fn lock(&self) -> MutexGuard<'_, Sources> {
        // A panic cannot leave the map inconsistent.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A guard that unregisters its source when dropped.
pub struct Registration {
    registry: Registry,
    name: &'static str,
    source: Arc<dyn Source>,
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Registration").field(&self.name).finish()
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut sources = self.registry.lock();
        // Another source may have replaced it.
        if sources.get(self.name).is_some_and(|source| Arc::ptr_eq(source, &self.source)) {
            sources.remove(self.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Has one metric, or never responds.
    struct Part(Option<&'static str>);

    impl Source for Part {
        fn page(&self) -> BoxFuture<'_, Page> {
            let Some(name) = self.0 else {
                return Box::pin(std::future::pending());
            };
            let mut page = Page::default();
            page.single(Kind::Gauge, name, "A test.", 1_u32);
            Box::pin(std::future::ready(page))
        }
    }

    #[tokio::test]
    async fn a_source_is_included_while_registered_and_omitted_if_it_hangs() {
        let registry = Registry::default();
        let text = async || registry.page(Duration::from_millis(20)).await.into_text();
        let one = registry.add("one", Arc::new(Part(Some("weft_a"))));
        let _hangs = registry.add("two", Arc::new(Part(None)));
        let page = text().await;
        assert!(page.contains("\nweft_a 1\n"), "{page}");
        assert!(page.contains("weft_scrape_success{part=\"one\"} 1\n"));
        assert!(page.contains("weft_scrape_success{part=\"two\"} 0\n"));

        // A new manager starts before the old one is unregistered.
        let next = registry.add("one", Arc::new(Part(Some("weft_b"))));
        drop(one);
        let page = text().await;
        assert!(page.contains("\nweft_b 1\n"), "{page}");
        assert!(!page.contains("weft_a"), "{page}");
        drop(next);
        assert!(!text().await.contains("weft_b"));
    }
}
