//! Applications that know only the nodes' list of name servers follow switchovers and a failover without a restart.
//!
//! Reading order: [`journal`] (what an application writes), [`application`] (starts one), [`regions`] (two clusters, a
//! link, and its moves), [`balancer`] (the endpoint for gRPC), [`account`] (figures and promises), [`command`] (the
//! soak).

pub mod account;
pub mod application;
pub mod balancer;
pub mod command;
pub mod journal;
pub mod regions;
