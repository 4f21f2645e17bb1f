//! Tests limits, and nodes that are short of memory, descriptors or processor time.

mod allocations;
mod descriptors;
mod large_deletes;
mod large_requests;
mod limits;
mod memory;
mod starved;
mod watchers;
