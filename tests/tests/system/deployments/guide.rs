//! The guide to Kubernetes.

use kvd_tests::{PATIENCE, commands_of_chapter, commands_of_opening, eventually, wait_for};

use super::writer::{Writer, check, fetch_certificate, issue_certificate, wait_for_voters};
use super::{KUBERNETES, assert_refused, follow, on_kubernetes, shell, upgrade};

const ETCDCTL: &str = "kubectl create -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: etcdctl}
spec:
  restartPolicy: OnFailure
  volumes: [{name: tls, secret: {secretName: kvd-client-app}}]
  containers:
    - name: etcdctl
      image: etcdctl:1
      volumeMounts: [{name: tls, mountPath: /tls}]
      command: [/etcdctl, --cacert=/tls/ca.crt, --cert=/tls/tls.crt, --key=/tls/tls.key]
      args: ['--endpoints=https://kvd-0.kvd-nodes:2379', put, color, red]
END
kubectl wait pod/etcdctl --for 'jsonpath={.status.phase}=Succeeded' --timeout 1m";

fn install() -> Writer {
    follow(commands_of_opening(KUBERNETES));
    shell(ETCDCTL).ok();
    Writer::of_declared_client("kvd")
}

/// The `--wait` of Helm 4.2 may give up at once.
fn uninstall(name: &str) {
    shell(&format!("helm uninstall {name}")).ok();
    shell(&format!(
        "kubectl wait --for delete --timeout 1m pods -l app.kubernetes.io/instance={name}"
    ))
    .ok();
}

/// Returns the log of the recovery.
fn recover() -> String {
    let mut steps = commands_of_chapter(KUBERNETES, "After most volumes are lost");
    let last = steps.split_off(steps.len() - 1);
    let log = follow(steps);
    assert_refused(&upgrade("replicas=1"), "data-kvd-1 data-kvd-2");
    assert_refused(&upgrade("fromBackup.file=latest"), "would keep their data");
    follow(last);
    log
}

#[test]
fn cluster_outlasts_its_pods_most_volumes_and_its_release() {
    on_kubernetes(4, || {
        let writer = install();
        for line in [
            "kubectl delete pod --force $(kubectl exec kvd-0 -- kvctl leader | cut -f1)",
            "kubectl delete pods --all",
            "kubectl delete pvc/data-kvd-0 pod/kvd-0",
        ] {
            shell(line).ok();
            writer.settle(3);
        }
        assert!(
            shell("kubectl logs kvd-0")
                .ok()
                .contains("joining as a learner")
        );

        assert!(recover().contains("no recovery"));
        writer.settle(3);

        // A leader has all acknowledged writes.
        shell("kubectl exec kvd-0 -- kvctl leader transfer kvd-2").ok();
        shell("kubectl delete pvc/data-kvd-{0,1} pod/kvd-{0,1}").ok();
        shell("kubectl wait --for condition=Ready=false pod/kvd-2").ok();
        eventually("empty pods", || {
            shell("kubectl logs kvd-0; kubectl logs kvd-1").code == 0
        });
        let log = recover();
        assert!(log.contains("kvd-2 is the only member"), "{log}");
        writer.settle(3);
        writer.finish();

        uninstall("kvd");
        shell("kubectl delete secret kvd").ok();
        follow(commands_of_chapter(KUBERNETES, "Without Helm"));
        wait_for_voters("kvd", 3);
        assert_eq!(
            shell("kubectl exec kvd-2 -- kvctl get color").ok().trim(),
            "red"
        );
    });
}

#[test]
fn pods_and_jobs_work_with_ipv6() {
    on_kubernetes(6, || {
        let writer = install();
        shell(&upgrade("metrics.enabled=true,memory=512Mi --wait")).ok();
        writer.settle(3);
        let address = shell("kubectl get pod kvd-0 -o jsonpath={.status.podIP}").ok();
        let metrics = shell(&format!(
            "curl -sf --noproxy '*' 'http://[{address}]:7481/metrics'"
        ));
        assert!(metrics.ok().contains("kvd_raft_has_leader 1"));
        writer.finish();

        shell("kubectl exec kvd-0 -- kvctl cert revoke app --yes").ok();
        shell("kubectl create job renew --from cronjob/kvd-clients").ok();
        eventually("the job to refuse", || {
            shell("kubectl logs job/renew")
                .text()
                .contains("kvd-client-app is revoked")
        });
    });
}

#[test]
fn scheduled_backup_is_restored_and_its_claim_can_go() {
    on_kubernetes(4, || {
        let writer = install();
        follow(commands_of_chapter(KUBERNETES, "Back up"));
        shell("kvctl backup inspect prod.kvdbackup").ok();
        let saved = writer.finish();
        shell(&upgrade("backup.schedule='* * * * *'")).ok();
        wait_for("a backup", PATIENCE * 3, || {
            let line =
                "kubectl wait cronjob/kvd-backup --for jsonpath={.status.lastSuccessfulTime}";
            (shell(line).code == 0).then_some(())
        });
        assert_refused(&upgrade("fromBackup.file=latest"), "would keep their data");
        uninstall("kvd");

        follow(commands_of_chapter(KUBERNETES, "Restore"));
        wait_for_voters("new", 3);
        issue_certificate("new");
        check("new", &saved);
        uninstall("new");
        shell("kubectl delete pvc data-kvd-{0..2}").ok();

        let restore = "helm upgrade --install kvd deploy/helm --wait --wait-for-jobs \
            --set clients[0].name=app,fromBackup.volume.persistentVolumeClaim.claimName=kvd-backups";
        assert_refused(
            &format!("{restore},fromBackup.file=last"),
            ".kvdbackup, latest",
        );
        assert_refused(restore, "needs fromBackup.file");
        shell(&format!("{restore},fromBackup.file=latest")).ok();
        fetch_certificate("kvd");
        check("kvd", &saved);

        shell("kubectl exec kvd-0 -- kvctl del --prefix k --yes").ok();
        let writer = Writer::start("kvd");
        shell(&upgrade(
            "fromBackup.file= --set fromBackup.volume=null --wait",
        ))
        .ok();
        shell("kubectl delete pvc kvd-backups; kubectl delete pod kvd-1").ok();
        writer.settle(3);
        assert_refused("helm rollback kvd", "there is no claim kvd-backups");
        writer.finish();
    });
}
