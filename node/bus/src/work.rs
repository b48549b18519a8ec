//! Chooses what a run does: a source fills a bus, a target reads one, and an event stream joins the two halves.

use std::sync::Arc;

use causeway_core::bus::ReaderId;
use causeway_core::state::State;
use causeway_runtime::readers::ReaderWork;
use causeway_runtime::readers::run::{Ended, Run};

use crate::Buses;
use crate::delivery::Delivery;
use crate::source::{self, Outlet};
use crate::writer::Writer;

impl Buses {
    /// The work of readers, for the supervisor.
    #[must_use]
    pub fn work(self: Arc<Self>) -> ReaderWork {
        Arc::new(move |run, view| Box::pin(work(Arc::clone(&self), run, view)))
    }
}

async fn work(buses: Arc<Buses>, run: Arc<Run>, view: Arc<State>) -> Result<(), Ended> {
    let catalog = Arc::clone(&view.catalog);
    drop(view);
    let writer = |durability| Writer::new(&buses, Some(Arc::clone(&run)), durability);
    // The state removes a reader with its object, and keeps the bus of that.
    let bus = |name| catalog.buses.get(name).map(|bus| &bus.spec).ok_or(Ended);
    match &run.id {
        ReaderId::Source(name) => {
            let source = &catalog.sources.get(name).ok_or(Ended)?.spec;
            let bus = bus(&source.bus)?;
            let writer = writer(bus.extensions.durability);
            source::run(&run, Outlet::Bus(&writer, bus), name, (&source.origin, &source.extensions.options)).await
        }
        ReaderId::Target { rule, target } => {
            let (bus, rule) = (bus(&rule.bus)?, &catalog.rules.get(rule).ok_or(Ended)?.spec);
            let (writer, target) = (writer(bus.extensions.durability), rule.target(target).ok_or(Ended)?);
            let delivery = Delivery::open(&run, writer, &rule.pattern, target).await?.recording(bus, &rule.id.name);
            delivery.during(delivery.read_bus()).await
        }
        ReaderId::Stream(name) => {
            let stream = &catalog.streams.get(name).ok_or(Ended)?.spec;
            let delivery = Delivery::open(&run, writer(stream.durability), &stream.pattern, &stream.target).await?;
            match stream.source.origin() {
                Some(origin) => {
                    let outlet = Outlet::Target(&delivery, &buses.region_of(stream));
                    delivery.during(source::run(&run, outlet, name, (origin, &stream.extensions.options))).await
                }
                None => delivery.during(delivery.read_bus()).await,
            }
        }
    }
}
