//! Streams from, to and between Apache's proxies, and instances that a vendor hosts.

mod grpc;
mod hosted;
mod remoting;
