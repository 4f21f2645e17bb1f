//! Counts calls and their bytes, under the names that dashboards for etcd read.

use std::fmt;

use kvd_etcd_proto::Method;
use prometheus_client::encoding::prometheus_text;
use prometheus_client::encoding::{EncodeLabelSet, LabelSetEncoder};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tonic::Code;

#[derive(Debug, Default)]
pub(crate) struct Metrics {
    handled: Family<Handled, Counter>,
    pub(crate) sent_bytes: Counter,
    pub(crate) received_bytes: Counter,
}

/// A kind of call, and how it has ended.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Handled(Method, Code);

impl Metrics {
    pub(crate) fn count(&self, method: Method, code: Code) {
        self.handled.get_or_create(&Handled(method, code)).inc();
    }

    /// Appends the metrics in Prometheus' text format.
    pub(crate) fn render(&self, watchers: usize, text: &mut String) -> fmt::Result {
        let mut registry = Registry::default();
        let help = "Calls of the etcd API that have ended";
        registry.register("grpc_server_handled", help, self.handled.clone());
        let name = "etcd_network_client_grpc_sent_bytes";
        registry.register(name, "Bytes of answers", self.sent_bytes.clone());
        let name = "etcd_network_client_grpc_received_bytes";
        registry.register(name, "Bytes of requests", self.received_bytes.clone());
        let gauge = Gauge::<i64>::default();
        gauge.set(watchers as i64);
        let name = "etcd_debugging_mvcc_watcher_total";
        registry.register(name, "Watchers of the etcd API", gauge);
        prometheus_text::encode(text, &registry)
    }
}

impl EncodeLabelSet for Handled {
    fn encode(&self, encoder: &mut LabelSetEncoder<'_>) -> fmt::Result {
        let Handled(method, code) = *self;
        let (service, name) = method.path()[1..].split_once('/').unwrap_or_default();
        let kind = match method {
            Method::Watch | Method::LeaseKeepAlive => "bidi_stream",
            _ if method.answers_with_stream() => "server_stream",
            _ => "unary",
        };
        let labels = [
            ("grpc_code", &code_name(code)[..]),
            ("grpc_method", name),
            ("grpc_service", service),
            ("grpc_type", kind),
        ];
        labels.encode(encoder)
    }
}

/// The name of a code as Go spells it.
pub(crate) fn code_name(code: Code) -> String {
    match code {
        Code::Ok => "OK".to_owned(),
        Code::Cancelled => "Canceled".to_owned(),
        _ => format!("{code:?}"),
    }
}
