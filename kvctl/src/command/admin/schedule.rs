//! `kvctl backup forget-schedule`: ends the warning that no member takes scheduled backups.

use crate::command::Answer;
use crate::command::confirm::name_cluster;
use crate::connect::Session;
use crate::document::files::ScheduleForgotten;
use crate::fault::Fault;
use crate::output::Sentence;

pub(crate) async fn forget(session: &Session) -> Result<Answer, Fault> {
    let client = session.client();
    name_cluster(
        &client,
        &session.printer,
        "forgetting its schedule of backups",
    )
    .await?;
    let forgotten = client.forget_backup_schedule().await;
    client.close().await;
    forgotten?;
    let text = "The cluster expects no scheduled backups".to_owned();
    let facts = ScheduleForgotten { ok: true };
    Ok(Answer::confirmed(
        Sentence { text, facts },
        &session.printer,
    ))
}
