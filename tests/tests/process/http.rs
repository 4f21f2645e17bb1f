//! Tests the HTTP endpoint.

mod event_source;
mod https;
mod openapi;
mod pages;
mod ports;
mod writes;
