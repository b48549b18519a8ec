//! What benchmarks and long tests share: [`bodies`] and [`load`] (fill topics), [`raw`] (framing without the product's
//! code) and [`page`] (reports).

pub mod bodies;
pub mod load;
pub mod page;
pub mod raw;
