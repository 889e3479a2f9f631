mod golden;
mod gpus;
mod nat;
mod plan;
mod rebalance;
mod reference;
mod script;
mod steps;
