//! The image in etcd's place below an API server, with kubeadm's certificates and manifests.

use kvd_tests::eventually;

use super::{IMAGE, ROOT, beside_with, build_etcd_image, build_image, has_etcd_files, shell};

const ANONYMOUS: &str =
    "etcdctl --endpoints https://127.0.0.1:2379 --cacert run/member1/pki/etcd/ca.crt";

#[test]
fn manifest_runs_unchanged_and_learners_are_promoted() {
    if !has_etcd_files() {
        return;
    }
    let member = format!("{ROOT}/tests/tests/system/deployments/kubeadm-member");
    match beside_with(&["docker", "kubernetes"], ("STORE", &format!("{member} 1"))).as_deref() {
        Some("docker") => {
            build_image();
            build_etcd_image();
            shell(&format!(
                "docker tag {IMAGE}-etcd localhost/etcd:kvd; docker save localhost/etcd >images.tar"
            ))
            .ok();
        }
        Some(_) => grow(&member),
        None => {}
    }
}

fn grow(member: &str) {
    let files = "run/member1/pki/etcd/healthcheck-client";
    let ctl = format!("{ANONYMOUS} --cert {files}.crt --key {files}.key");
    let succeeds = |line: String| {
        shell(&format!("{line} && echo done || sleep 1"))
            .ok()
            .ends_with("done\n")
    };
    shell("kubectl create secret generic proof --from-literal=a=hidden").ok();
    for n in [2, 3] {
        let url = format!("https://10.77.0.{n}:2380");
        shell(&format!("eval $({ctl} member add node{n}.example --learner --peer-urls {url} | grep ^ETCD_); {member} {n} $ETCD_INITIAL_CLUSTER")).ok();
        let id = shell(&format!("{ctl} member list | grep {url} | cut -d, -f1")).ok();
        eventually("the promotion", || {
            succeeds(format!("{ctl} member promote {}", id.trim()))
        });
    }
    eventually("three voters", || {
        succeeds(format!(
            "[ $({ctl} member list | grep -c 'example.*false') = 3 ] && {ctl} endpoint health --cluster"
        ))
    });

    let get = "get /registry/secrets/default/proof";
    assert!(succeeds(format!(
        "{} {get} | grep -q hidden",
        ctl.replace("127.0.0.1", "10.77.0.3")
    )));
    let plain = ["127.0.0.1:2379", "127.0.0.1:2381", "10.77.0.1:2380"]
        .map(|it| format!("etcdctl --endpoints {it}"));
    let local =
        "setpriv --reuid 65534 --regid 65534 --clear-groups kvctl --data-dir run/member1/data";
    for caller in plain.iter().map(String::as_str).chain([ANONYMOUS, local]) {
        assert!(!succeeds(format!("{caller} {get}")), "{caller}");
    }
    shell("kubectl create configmap later; kubectl -n kube-system wait --for=condition=Ready pod/etcd-node --timeout=120s").ok();
}
