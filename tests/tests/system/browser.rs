//! Opens a page of another origin in headless Chromium.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;

use kvd_tests::Cluster;
use test_tier::{need_programs, skip};

use crate::tab::Tab;

#[test]
fn page_of_another_origin_runs_no_value_and_learns_no_key() {
    if let Err(missing) = need_programs(&["chromium"]) {
        return skip(&missing);
    }
    let cluster = Cluster::builder().nodes(1).build();
    cluster
        .kvctl(&["set", "present", "document.title += ' ran'"])
        .ok();
    let script = |key| {
        format!(
            "<script src='http://{}/get/{key}' onload='document.title += \" loaded\"' \
             onerror='document.title += \" failed\"'></script>",
            cluster.nodes[0].http
        )
    };
    let page = format!(
        "<title>keys:</title>{}{}",
        script("present"),
        script("absent")
    );
    let mut tab = Tab::open(&serve(page), 800);
    assert_eq!(tab.value("document.title"), "keys: failed failed");
}

/// Serves a page under an origin of its own.
fn serve(page: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("loopback");
    let address = listener.local_addr().expect("it is bound");
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            // The browser may have closed the connection.
            let _ = stream.read(&mut [0; 4096]);
            let _ = write!(
                stream,
                "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: text/html\r\n\r\n{page}"
            );
        }
    });
    format!("http://{address}/")
}
