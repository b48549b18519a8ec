//! Streams from, to and between Apache's proxies.

mod grpc;
mod remoting;
