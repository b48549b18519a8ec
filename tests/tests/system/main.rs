//! System tier: tests that need root, servers, a browser or clients in other languages. `tests/run system` runs them.

mod alibaba;
mod buses;
mod chart;
mod chores;
mod console;
mod estate;
mod eventbridge;
mod grpc_streams;
mod guided;
mod hosts;
mod instructions;
mod monitoring;
mod openapi;
mod packages;
mod private_networks;
mod push_back;
mod refill;
mod retention;
mod spoiled_standby;
mod stub_pair;
mod switched_link;
mod traces;
mod verdicts;
