//! White-box tests: openraft's storage suite, damaged disks and failing disks.

mod crash;
mod damage;
mod disk;
mod hung_disk;
mod mem_disk;
mod power_failure;
mod release_mark;
mod snapshots;
mod suite;
