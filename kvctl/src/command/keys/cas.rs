//! `kvctl cas`: replaces a value if the key holds the expected one.

use kvd_api::command::{CmpOp, Op, Test};

use super::set::{self, conditional};
use crate::cli::CasArgs;
use crate::command::{Answer, argument};
use crate::connect::Session;
use crate::fault::Fault;

pub(crate) async fn run(args: CasArgs, session: &Session) -> Result<Answer, Fault> {
    let key = argument(args.key);
    let test = Test::Value(CmpOp::Equal, argument(args.old));
    let put = Op::Put {
        key: key.clone(),
        value: argument(args.new),
        want_previous: false,
    };
    let client = session.client();
    let result = client.write(conditional(&key, test, put)).await;
    client.close().await;
    set::answer(&key, result?, session.printer.quiet)
}
