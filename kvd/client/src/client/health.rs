//! The health of a cluster, as a client sees it.

use std::collections::BTreeMap;

use kvd_api::health::{Contact, Health, Survey, assess};
use kvd_api::memory::MemoryStatus;
use kvd_api::past::Reach;
use kvd_api::protocol::{Request, Response};
use kvd_api::settings::NodeSettings;

use super::dial::is_socket;
use super::{Client, ClientError, ClusterStatus, Concerns, NodeReport, Reachability};

/// The health of a cluster, and the reports that it rests on.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterHealth {
    /// The state, and the reasons for it.
    pub health: Health,
    /// What the members report.
    pub survey: Survey,
    /// The address and the status of each node.
    pub status: ClusterStatus,
    /// The memory of the nodes by their names.
    pub memory: BTreeMap<String, MemoryStatus>,
    /// The settings of the nodes by their names. Nodes of release 0.1.4 are missing.
    #[doc(hidden)]
    pub settings: BTreeMap<String, NodeSettings>,
    /// See [`Concerns::tcp_links`].
    pub tcp_links: BTreeMap<String, Vec<String>>,
    /// See [`Concerns::history`].
    #[doc(hidden)]
    pub history: BTreeMap<String, Reach>,
}

impl ClusterHealth {
    /// Judges a survey of the nodes in `status`.
    #[must_use]
    pub fn new(status: ClusterStatus, survey: Survey) -> ClusterHealth {
        ClusterHealth {
            health: assess(&survey),
            survey,
            status,
            memory: BTreeMap::new(),
            settings: BTreeMap::new(),
            tcp_links: BTreeMap::new(),
            history: BTreeMap::new(),
        }
    }
}

impl ClusterStatus {
    /// Combines the status of the nodes with their concerns.
    #[must_use]
    pub fn survey(&self, told: &Concerns) -> Survey {
        let mut survey = Survey::default();
        for node in &self.nodes {
            let name = node.name.as_ref().unwrap_or(&node.address);
            survey.members.insert(name.clone(), contact(node, told));
        }
        let concerns = told.concerns.iter().cloned();
        survey.concerns = concerns.map(|it| (it.member, it.text)).collect();
        survey.notes.clone_from(&told.notes);
        survey.two_lines = told.two_lines();
        survey
    }

    /// Takes the members that the client could not ask from the survey of a node.
    fn complete(&mut self, survey: &Survey) {
        for node in self.nodes.iter_mut().filter(|node| is_unasked(node)) {
            let contact = node.name.as_ref().and_then(|it| survey.members.get(it));
            if let Some(status) = contact.and_then(Contact::status) {
                node.status = Ok(status.clone());
            }
        }
    }
}

fn contact(node: &NodeReport, told: &Concerns) -> Contact {
    match &node.status {
        Ok(status) => Contact::Answered {
            status: Box::new(status.clone()),
            vitals: told.vitals.get(&status.name).cloned(),
        },
        Err(found) if found.is_unasked() && !found.is_about_certificates() => {
            Contact::Unasked(found.to_string())
        }
        Err(found) => {
            let why = format!("{found}; the log of kvd on that machine says why");
            if is_unasked(node) {
                Contact::Unasked(why)
            } else {
                Contact::Silent(why)
            }
        }
    }
}

fn is_unasked(node: &NodeReport) -> bool {
    node.status.as_ref().is_err_and(Reachability::is_unasked)
}

impl Client {
    /// Asks all nodes, and judges the cluster. A client of an admin socket may have no certificate
    /// for the other nodes; then its node asks them.
    pub async fn cluster_health(&self) -> ClusterHealth {
        let began = tokio::time::Instant::now();
        let mut status = self.cluster_status().await;
        // The concerns need more round trips than the status, and only nodes that have answered are asked.
        let budget = self.options.timeout.max(2 * began.elapsed());
        let told = self.concerns_within(&status, budget).await;
        let mut survey = status.survey(&told);
        let has_only_sockets = self.options.endpoints.iter().all(|it| is_socket(it));
        if has_only_sockets && status.nodes.iter().any(is_unasked) {
            if let Some(relayed) = self.relayed_survey(&status).await {
                status.complete(&relayed);
                survey = relayed;
            } else {
                // After an error the members stay unasked, and the survey says so.
                let _ = self.count_linked(&mut survey).await;
            }
        }
        ClusterHealth {
            memory: told.memory,
            settings: told.settings,
            tcp_links: told.tcp_links,
            history: told.history,
            ..ClusterHealth::new(status, survey)
        }
    }

    /// The survey of a node that answered.
    async fn relayed_survey(&self, status: &ClusterStatus) -> Option<Survey> {
        let node = status.nodes.iter().find(|node| node.status.is_ok())?;
        let answer = self.ask_node(node, Request::Survey).await;
        let Ok(Response::Survey(survey)) = answer else {
            return None;
        };
        Some(*survey)
    }

    /// Marks the members that could not be asked as [`Contact::Linked`], if the connected node has
    /// a link to them.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn count_linked(&self, survey: &mut Survey) -> Result<(), ClientError> {
        let is_unasked = |contact: &Contact| matches!(contact, Contact::Unasked(_));
        if !survey.members.values().any(is_unasked) {
            return Ok(());
        }
        for member in self.member_list().await?.members {
            if let Some(contact) = survey.members.get_mut(&member.address.name)
                && member.reachable
                && is_unasked(contact)
            {
                *contact = Contact::Linked;
            }
        }
        Ok(())
    }
}
