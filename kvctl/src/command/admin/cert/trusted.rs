//! The part of `kvctl cert list` that shows which authorities the nodes trust.

use kvd_api::health::Survey;
use serde_json::Value;

use crate::command::Answer;
use crate::command::trust::Trust;
use crate::connect::Session;
use crate::document::Document as _;
use crate::output::View;

/// Adds the authorities to the list of certificates, and warns where they differ.
pub(super) fn beside(mut answer: Answer, survey: &Survey, session: &Session) -> Answer {
    let trust = Trust::of(survey).seen_from(session);
    for warning in trust.warnings() {
        session.printer.note(format_args!("warning: {warning}"));
    }
    if let Some(certificates) = answer.view.take() {
        answer.view = Some(Box::new(WithTrust {
            certificates,
            trust,
        }));
    }
    answer
}

struct WithTrust {
    certificates: Box<dyn View>,
    trust: Trust,
}

impl View for WithTrust {
    fn human(&self) -> Vec<u8> {
        [self.certificates.human(), self.trust.human().into_bytes()].join(&b'\n')
    }

    fn plain(&self) -> Vec<u8> {
        [self.certificates.plain(), self.trust.plain()].concat()
    }

    fn json(&self) -> Value {
        let mut json = self.certificates.json();
        json["trust"] = self.trust.report().to_json();
        json
    }

    fn list(&self) -> Option<&'static str> {
        self.certificates.list()
    }
}
