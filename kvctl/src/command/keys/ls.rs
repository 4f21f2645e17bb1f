//! `kvctl ls`: lists keys, or draws them as a tree.

mod tree;

use kvd_api::command::{KeyRange, RangeQuery};

use self::tree::Tree;
use super::get::{Fields, Items, read_at};
use crate::cli::LsArgs;
use crate::command::{Answer, argument, read_all, trace_local_read};
use crate::connect::Session;
use crate::fault::Fault;

pub(crate) async fn run(args: LsArgs, session: &Session) -> Result<Answer, Fault> {
    let prefix = args.prefix.map(argument).unwrap_or_default();
    let range = if prefix.is_empty() {
        KeyRange::All
    } else {
        KeyRange::Prefix(prefix.clone())
    };
    let query = RangeQuery {
        keys_only: true,
        ..RangeQuery::new(range)
    };
    let client = session.client();
    let answer = match args.at {
        Some(moment) => read_at(moment, session, &client, query, args.limit)
            .await
            .map(|(answer, _)| answer),
        None => read_all(session, &client, query, args.limit).await,
    };
    client.close().await;
    let answer = answer?;
    trace_local_read(&answer, &session.printer);
    if args.tree {
        return Ok(Answer::done(Tree::of(&answer.result.items, &prefix)));
    }
    let fields = Fields {
        values: false,
        meta: false,
    };
    Ok(Answer::done(Items {
        answer,
        leases: None,
        fields,
    }))
}
