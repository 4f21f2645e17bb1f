//! Decides whether a revision of the chart would harm the cluster.

use std::collections::BTreeSet;

use kvd_api::memory::{data_limit, state_share};
use kvd_api::wording::rounded_bytes;
use serde_json::Value;

use crate::cli::PrepareArgs;
use crate::fault::Fault;

/// What counts of a stateful set.
pub(super) struct Pods {
    pub(super) name: String,
    pub(super) replicas: u64,
    memory_bytes: u64,
    secret: String,
}

pub(super) struct Change {
    pub(super) live: Pods,
    pub(super) next: Pods,
}

impl Pods {
    pub(super) fn of_args(args: &PrepareArgs) -> Result<Pods, Fault> {
        let memory = quantity(&args.memory);
        Ok(Pods {
            name: args.name.clone(),
            replicas: args.replicas,
            memory_bytes: memory.ok_or_else(|| Fault::usage("--memory is no quantity"))?,
            secret: args.secret.clone(),
        })
    }

    /// `rolled_out` is the last revision that all pods were ready with. The smallest budget limits the
    /// data, so memory counts only once it is rolled out, and a failed attempt can be taken back.
    pub(super) fn of_set(set: &Value, rolled_out: Option<&Value>) -> Result<Pods, Fault> {
        let memory = |set| {
            let limit = &part_of_pod(set, "containers", "kvd")?["resources"]["limits"]["memory"];
            limit.as_str().map_or(Some(u64::MAX), quantity)
        };
        let read = || {
            let secret = &part_of_pod(set, "volumes", "secret")?["secret"]["secretName"];
            Some(Pods {
                name: set["metadata"]["name"].as_str()?.to_owned(),
                replicas: set["spec"]["replicas"].as_u64()?,
                memory_bytes: memory(set)?.min(memory(rolled_out.map_or(set, |it| &it["data"]))?),
                secret: secret.as_str()?.to_owned(),
            })
        };
        read().ok_or_else(|| Fault::no("the StatefulSet is not as the chart makes it"))
    }

    /// Without a stateful set, only the claims tell of members. Empty pods that do not know of them
    /// would found a second cluster.
    pub(super) fn check_claims<'a>(
        &self,
        claims: impl Iterator<Item = &'a str>,
    ) -> Result<(), Fault> {
        let Some(names) = self.without_pod("data-", claims) else {
            return Ok(());
        };
        let what = format!(
            "replicas={} leaves volumes without a pod: {names}",
            self.replicas
        );
        Err(Fault::no(what)
            .with_help("set replicas as before, or delete the claims of removed members"))
    }

    /// The names that consist of `prefix` and the name of a pod beyond the last.
    fn without_pod<'a>(
        &self,
        prefix: &str,
        names: impl Iterator<Item = &'a str>,
    ) -> Option<String> {
        let prefix = format!("{prefix}{}-", self.name);
        let ordinal = |name: &&str| name.strip_prefix(&prefix)?.parse::<u64>().ok();
        let mut beyond: Vec<_> = names
            .filter(|it| ordinal(it) >= Some(self.replicas))
            .collect();
        beyond.sort_by_key(ordinal);
        (!beyond.is_empty()).then(|| beyond.join(" "))
    }
}

impl Change {
    pub(super) fn lowers_replicas(&self) -> bool {
        self.next.replicas < self.live.replicas
    }

    pub(super) fn lowers_memory(&self) -> bool {
        self.next.memory_bytes < self.live.memory_bytes
    }

    pub(super) fn check_names(&self) -> Result<(), Fault> {
        let Change { live, next } = self;
        if live.name != next.name {
            let what = format!("an empty cluster {} would replace {}", next.name, live.name);
            return Err(Fault::no(what).with_help(format!("set fullnameOverride={}", live.name)));
        }
        if live.secret != next.secret {
            let what = format!(
                "the pods would change from the Secret {} to {}",
                live.secret, next.secret
            );
            let help = "keep existingSecret and certificates; if you mean it, add --no-hooks";
            return Err(Fault::no(what).with_help(help));
        }
        Ok(())
    }

    pub(super) fn check_members(&self, members: &[String], namespace: &str) -> Result<(), Fault> {
        let Pods { name, replicas, .. } = &self.next;
        let Some(names) = self
            .next
            .without_pod("", members.iter().map(String::as_str))
        else {
            return Ok(());
        };
        let live = self.live.replicas;
        let what = format!("replicas={replicas} leaves members without a pod: {names}");
        Err(Fault::no(what).with_help(format!(
            "keep replicas={live}, or remove them first: \
             kubectl exec -n {namespace} {name}-0 -- kvctl member remove {names} --yes"
        )))
    }

    pub(super) fn check_data(&self, data_bytes: u64) -> Result<(), Fault> {
        let limit = data_limit(state_share(self.next.memory_bytes));
        if data_bytes < limit {
            return Ok(());
        }
        let [data, memory, limit] = [data_bytes, self.next.memory_bytes, limit].map(rounded_bytes);
        let what = format!("the data takes {data}, and a memory of {memory} allows {limit}");
        Err(Fault::no(what).with_help("set more memory, or delete keys first"))
    }
}

/// The clients that are not `listed`, but that the CronJob `job` provides for or one of the `sets` names.
pub(super) fn dropped_clients(
    job: Option<&Value>,
    sets: &[Value],
    listed: &[String],
) -> Result<Vec<String>, Fault> {
    let notes = sets
        .iter()
        .filter_map(|set| set["metadata"]["annotations"]["kvd/clients"].as_str());
    let mut present: BTreeSet<&str> = notes.flat_map(str::split_whitespace).collect();
    if let Some(job) = job {
        let container = part_of_pod(&job["spec"]["jobTemplate"], "containers", "kvctl");
        let args = container
            .and_then(|container| container["args"].as_array())
            .ok_or_else(|| Fault::no("the CronJob for clients is not as the chart makes it"))?;
        present.extend(
            args.iter()
                .filter_map(|arg| Some(arg.as_str()?.split_once('=')?.0)),
        );
    }
    let present = present.into_iter().map(str::to_owned);
    Ok(present.filter(|client| !listed.contains(client)).collect())
}

/// A dropped client keeps its certificate, so it must be among those `to_revoke`.
pub(super) fn check_dropped(dropped: &[String], to_revoke: &[String]) -> Result<(), Fault> {
    let Some(client) = dropped.iter().find(|client| !to_revoke.contains(client)) else {
        return Ok(());
    };
    let what = format!("the client {client} would leave the list clients, and keep its access");
    Err(Fault::no(what).with_help(format!(
        "keep it in clients, or add it to revokedClients; before a rollback, run kvctl cert revoke {client}"
    )))
}

fn part_of_pod<'a>(set: &'a Value, list: &str, name: &str) -> Option<&'a Value> {
    let parts = set["spec"]["template"]["spec"][list].as_array()?;
    parts.iter().find(|it| it["name"] == name)
}

/// Reads a quantity of Kubernetes, which stores `1.2Gi` as `1288490188800m`.
fn quantity(text: &str) -> Option<u64> {
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = &text[number.len()..];
    let power = |units: [&str; 5]| units.iter().position(|it| *it == unit).map(|it| it as i32);
    let factor = match power(["", "k", "M", "G", "T"]) {
        Some(power) => 1000_f64.powi(power),
        None if unit == "m" => 0.001,
        None => 1024_f64.powi(power(["", "Ki", "Mi", "Gi", "Ti"])?),
    };
    Some((number.parse::<f64>().ok()? * factor).round() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change_to(replicas: u64, memory_bytes: u64) -> Change {
        let pods = |replicas, memory_bytes| Pods {
            name: "kvd".into(),
            replicas,
            memory_bytes,
            secret: "kvd".into(),
        };
        Change {
            live: pods(11, 1 << 30),
            next: pods(replicas, memory_bytes),
        }
    }

    #[test]
    fn each_member_keeps_its_own_pod() {
        let check = |members: [&str; 3]| {
            change_to(3, 1 << 30).check_members(&members.map(String::from), "shop")
        };
        assert!(check(["kvd-0", "kvd-2", "elsewhere-7"]).is_ok());
        let text = check(["kvd-0", "kvd-10", "kvd-3"])
            .unwrap_err()
            .render(false);
        assert!(
            text.contains("-n shop kvd-0 -- kvctl member remove kvd-3 kvd-10 --yes"),
            "{text}"
        );
    }

    #[test]
    fn memory_must_leave_room_for_a_write() {
        assert!(change_to(11, 128 << 20).check_data(55 << 20).is_ok());
        assert!(change_to(11, 128 << 20).check_data(56 << 20).is_err());
    }

    #[test]
    fn name_and_secret_stay() {
        let [same, mut renamed, mut other_secret] = [(); 3].map(|()| change_to(11, 1 << 30));
        renamed.next.name = "other".into();
        other_secret.next.secret = "other".into();
        assert!(same.check_names().is_ok() && !same.lowers_memory() && !same.lowers_replicas());
        assert!(renamed.check_names().is_err() && other_secret.check_names().is_err());
    }

    #[test]
    fn client_is_dropped_only_for_its_revocation() {
        let args = ["clients", "kvd", "app=own", "web=app", "--revoke", "old"];
        let pod = serde_json::json!({"spec": {"containers": [{"name": "kvctl", "args": args}]}});
        let job = serde_json::json!({"spec": {"jobTemplate": {"spec": {"template": pod}}}});
        let sets = [serde_json::json!({"metadata": {"annotations": {"kvd/clients": "app web"}}})];
        let names = |text: &str| text.split(' ').map(String::from).collect::<Vec<_>>();
        for (listed, to_revoke, passes) in [
            ("web app new", "", true),
            ("app", "web", true),
            ("", "app web", true),
            ("app", "old", false),
            ("", "app", false),
        ] {
            for (job, sets) in [(Some(&job), &[][..]), (None, &sets), (Some(&job), &sets)] {
                let dropped = dropped_clients(job, sets, &names(listed)).unwrap();
                let checked = check_dropped(&dropped, &names(to_revoke));
                assert_eq!(checked.is_ok(), passes, "{listed}; {to_revoke}");
            }
        }
        assert!(dropped_clients(Some(&Value::Null), &[], &[]).is_err());
    }

    #[test]
    fn quantities_equal_their_stored_forms() {
        for (text, stored, bytes) in [
            ("1.2Gi", "1288490188800m", 1_288_490_189),
            ("1024Mi", "1Gi", 1 << 30),
            ("1e9", "1G", 1_000_000_000),
        ] {
            assert_eq!([text, stored].map(quantity), [Some(bytes); 2]);
        }
        assert_eq!(quantity("1GiB"), None);
    }
}
