//! Exports how full the kernel's tables are.

use futures::future::BoxFuture;
use std::path::PathBuf;
use weft_proto::metrics::{Kind, Page, Source};
use weft_worker_network::kernel_tables::counted;

/// The metrics of the tables below this directory.
#[derive(Debug)]
pub(crate) struct TableMetrics(pub(crate) PathBuf);

impl Source for TableMetrics {
    fn page(&self) -> BoxFuture<'_, Page> {
        Box::pin(async move {
            let (mut page, tables) = (Page::default(), counted(&self.0));
            let mut entries = page.family(
                Kind::Gauge,
                "weft_kernel_table_entries",
                "Entries in a table of the kernel.",
            );
            tables.iter().for_each(|it| entries.sample(&[("table", it.table)], it.entries));
            let mut limits = page.family(
                Kind::Gauge,
                "weft_kernel_table_limit",
                "Size of a table of the kernel.",
            );
            tables.iter().for_each(|it| limits.sample(&[("table", it.table)], it.limit));
            page
        })
    }
}
