"""The table of all dialogs. A row says how to get to one, what a colleague does meanwhile, and what it must achieve."""

from console.table import cluster_wide, services, storage
from console.table.row import Row

ROWS: list[type[Row]] = [*services.ROWS, *storage.ROWS, *cluster_wide.ROWS]
