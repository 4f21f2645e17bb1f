use super::*;

#[test]
fn nodes_listen_everywhere_unless_they_are_reached_over_loopback() {
    for (address, full, listen) in [
        ("10.0.0.1:7400", "10.0.0.1:7400", "0.0.0.0:7400"),
        ("127.0.0.2:7401", "127.0.0.2:7401", "127.0.0.2:7401"),
        ("localhost:7401", "localhost:7401", "127.0.0.1:7401"),
        ("[::1]:7402", "[::1]:7402", "[::1]:7402"),
        ("db.example.org", "db.example.org:7400", "0.0.0.0:7400"),
        ("fd00::5", "[fd00::5]:7400", "[::]:7400"),
    ] {
        let node = NewNode::new("n1", address).unwrap();
        assert_eq!(node.address, full);
        assert_eq!(node.listen.to_string(), listen);
    }
}

#[test]
fn ids_are_never_zero_and_never_the_same() {
    let node = || NewNode::new("n1", "h:1").unwrap().id;
    let (one, two) = (node(), node());
    assert_ne!(one, two);
    assert!(one != 0 && two != 0);
}

#[test]
fn slips_are_refused() {
    assert!(matches!(
        NewNode::new("N1", "h:1"),
        Err(BootstrapError::Name { .. })
    ));
    let error = NewNode::new("n1", "fd00::5:7400").unwrap_err();
    let text = error.to_string();
    assert!(text.contains("write [fd00::5]:7400"), "{text}");
    assert!(matches!(
        NewNode::new("n1", "h:0"),
        Err(BootstrapError::Address { .. })
    ));
    for same in [
        [("n1", "h:1"), ("n1", "h:2")],
        [("n1", "h:1"), ("n2", "h:1")],
    ] {
        let error = NewCluster::new("prod", same).unwrap_err();
        assert!(matches!(error, BootstrapError::Repeated { .. }), "{error}");
    }
}

#[test]
fn http_ports_count_up_on_one_host_and_can_be_given() {
    let nodes = [
        ("n1", "127.0.0.1:1"),
        ("n2", "127.0.0.1:2"),
        ("n3", "127.0.0.1:3"),
        ("n4", "10.0.0.4:1"),
    ];
    let at = |listen: &str| listen.parse::<SocketAddr>().unwrap();
    let given = BTreeMap::from([("n2".to_owned(), at("127.0.0.1:9000"))]);
    let planned = plan_nodes(nodes, given).unwrap();
    let ports: Vec<u16> = planned.iter().map(|it| it.http.unwrap().port()).collect();
    assert_eq!(ports, [HTTP_PORT, 9000, HTTP_PORT + 2, HTTP_PORT]);
    let unknown = BTreeMap::from([("n5".to_owned(), at("127.0.0.1:1"))]);
    let error = plan_nodes(nodes, unknown).unwrap_err();
    assert!(matches!(error, BootstrapError::Http { .. }), "{error}");
}

#[test]
fn what_is_written_can_be_used_and_is_never_overwritten() {
    let home = tempfile::tempdir().unwrap();
    let dir = home.path().join("prod");
    let planned = NewCluster::on_loopback("prod", 3).unwrap();
    let bundles = planned.write(&dir).unwrap();
    assert_eq!(bundles.len(), 3);
    for bundle in &bundles {
        let read = Bundle::read_file(&bundle_file(&dir, &bundle.node)).unwrap();
        assert_eq!(read, *bundle);
        assert_eq!(read.members.len(), 3);
    }
    let admin = load_admin(&dir).unwrap();
    assert_eq!(admin.identity().cluster(), planned.cluster());
    let authority = load_authority(&dir, planned.cluster()).unwrap();
    let later = NewNode::new("n4", "127.0.0.1:1").unwrap();
    let members = [later.member()];
    let bundle = later.bundle(&authority, "prod", members, true, 1).unwrap();
    assert!(bundle.later && bundle.encode().is_ok());
    assert!(matches!(
        planned.write(&dir),
        Err(BootstrapError::NotEmpty { .. })
    ));
}
