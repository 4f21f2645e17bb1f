//! `kvctl incr`: adds to a decimal number and prints the sum.

use kvd_api::command::{Command, Op, OpResult};

use crate::cli::IncrArgs;
use crate::command::{Answer, argument, only_step, shown, unexpected_answer};
use crate::connect::Session;
use crate::document::failure::ErrorKind;
use crate::document::keys::Incremented;
use crate::fault::Fault;
use crate::output::Sentence;

pub(crate) async fn run(args: IncrArgs, session: &Session) -> Result<Answer, Fault> {
    let key = argument(args.key);
    let command = Command::from(Op::Increment {
        key: key.clone(),
        by: args.by,
    });
    let client = session.client();
    let result = match args.request_id {
        Some(id) => client.write_named(command, id).await,
        None => client.write(command).await,
    };
    client.close().await;
    let result = result?;
    let step = only_step(&result)?;
    if let OpResult::Incremented { value, version } = step {
        return Ok(Answer::done(Sentence {
            text: value.to_string(),
            facts: Incremented {
                value: *value,
                text: value.to_string(),
                version: *version,
                revision: result.revision,
            },
        }));
    }
    let fault = if *step == OpResult::NotANumber {
        let what = format!("{} does not hold a decimal 64-bit integer", shown(&key));
        Fault::no(what).with_kind(ErrorKind::NotANumber {
            key: key[..].into(),
        })
    } else if *step == OpResult::Overflow {
        Fault::no("the sum does not fit into 64 bits").with_kind(ErrorKind::Overflow {
            key: key[..].into(),
        })
    } else {
        return Err(unexpected_answer());
    };
    Err(fault.with_known("nothing was written"))
}
