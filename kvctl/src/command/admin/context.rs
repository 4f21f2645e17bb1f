//! `kvctl context`: lists, selects, removes and exchanges the clusters that this user knows.

mod share;

use std::collections::BTreeMap;
use std::path::Path;

use kvd_client::contexts::{self, KnownContext, KnownContexts};
use serde_json::Value;

use crate::cli::{ContextVerb, Global};
use crate::command::Answer;
use crate::command::confirm::confirm;
use crate::connect::{caveat_of_default, contexts_file};
use crate::document::Document as _;
use crate::document::access::{
    ContextChanged, ContextFacts, ContextList, ContextShown, WouldRemoveContext,
};
use crate::document::failure::ErrorKind;
use crate::fault::Fault;
use crate::output::{Printer, Sentence, View, record};

pub(crate) fn run(verb: ContextVerb, global: &Global) -> Result<Answer, Fault> {
    let file = contexts_file()?;
    match verb {
        ContextVerb::List => Ok(Answer::done(List(contexts::read_known(&file)?))),
        ContextVerb::Use { name } => {
            let context = contexts::update(&file, |contexts| {
                let context = find(&contexts.contexts, &name)?.clone();
                contexts.default = Some(name.clone());
                Ok::<_, Fault>(context)
            })?;
            let but = caveat_of_default(&name, &context).map(|caveat| format!(", but {caveat}"));
            let text = format!("{name} is now the default{}", but.unwrap_or_default());
            Ok(done(text, &name, global))
        }
        ContextVerb::Show { name } => show(&contexts::read_known(&file)?, name),
        ContextVerb::Remove {
            name,
            if_exists,
            dry_run,
        } => {
            match find(&contexts::read(&file)?.contexts, &name) {
                Err(fault) if if_exists => {
                    let facts = ContextChanged {
                        ok: true,
                        context: name,
                    };
                    return Ok(Answer::already(fault.what, facts, &Printer::new(global)));
                }
                found => found?,
            };
            if dry_run {
                let text = format!("would remove the context {name}; nothing was removed");
                let facts = WouldRemoveContext {
                    dry_run: true,
                    context: name,
                };
                return Ok(Answer::done(Sentence { text, facts }));
            }
            confirm(&format!("Remove the context {name}?"), global)?;
            contexts::update(&file, |contexts| {
                contexts.contexts.remove(&name);
                contexts.default.take_if(|default| *default == name);
                Ok::<_, Fault>(())
            })?;
            Ok(done(
                format!("removed context {name}; its certificate files are still there"),
                &name,
                global,
            ))
        }
        ContextVerb::Add {
            name,
            if_not_exists,
        } => with_caveat(
            share::add(&file, &name, if_not_exists, global)?,
            &file,
            global,
        ),
        ContextVerb::Export {
            name,
            file: to,
            if_not_exists,
        } => {
            let contexts = contexts::read_known(&file)?;
            share::export(
                &name,
                find(&contexts.contexts, &name)?,
                to,
                if_not_exists,
                global,
            )
        }
        ContextVerb::Import {
            file: from,
            name,
            if_not_exists,
        } => with_caveat(
            share::import(&file, &from, name, if_not_exists, global)?,
            &file,
            global,
        ),
    }
}

/// A first context becomes the default, which may not be enough to select its cluster.
fn with_caveat(answer: Answer, file: &Path, global: &Global) -> Result<Answer, Fault> {
    let all = contexts::read(file)?;
    if let Some(name) = &all.default
        && let Some(context) = all.contexts.get(name)
        && let Some(caveat) = caveat_of_default(name, context)
    {
        Printer::new(global).note(format_args!("note: the default is {name}, but {caveat}"));
    }
    Ok(answer)
}

fn done(text: String, name: &str, global: &Global) -> Answer {
    let facts = ContextChanged {
        ok: true,
        context: name.to_owned(),
    };
    Answer::confirmed(Sentence { text, facts }, &Printer::new(global))
}

fn find<'a, T>(contexts: &'a BTreeMap<String, T>, name: &str) -> Result<&'a T, Fault> {
    contexts.get(name).ok_or_else(|| {
        Fault::no(format!("there is no context {name}"))
            .with_kind(ErrorKind::NoSuchContext {
                context: Some(name.to_owned()),
            })
            .with_help("kvctl context list")
    })
}

fn show(contexts: &KnownContexts, name: Option<String>) -> Result<Answer, Fault> {
    let name = name.or_else(|| contexts.default.clone()).ok_or_else(|| {
        Fault::no("there is no default context")
            .with_kind(ErrorKind::NoSuchContext { context: None })
            .with_help("kvctl context use NAME")
    })?;
    let known = find(&contexts.contexts, &name)?.clone();
    Ok(Answer::done(Show { name, known }))
}

struct List(KnownContexts);

impl List {
    fn rows(&self, mark: (&str, &str)) -> Vec<u8> {
        let rows = self.0.contexts.iter().flat_map(|(name, known)| {
            let is_default = self.0.default.as_ref() == Some(name);
            let mark = if is_default { mark.0 } else { mark.1 };
            // The members that kvctl learned are newer than the endpoints, which may all be gone.
            let addresses = if known.members.is_empty() {
                &known.context.endpoints
            } else {
                &known.members
            };
            record([
                mark.as_bytes(),
                name.as_bytes(),
                addresses.join(",").as_bytes(),
            ])
        });
        rows.collect()
    }
}

impl View for List {
    fn human(&self) -> Vec<u8> {
        if self.0.contexts.is_empty() {
            return b"there are no contexts; kvctl init, context add and context import add one\n"
                .to_vec();
        }
        self.rows(("*", " "))
    }

    fn plain(&self) -> Vec<u8> {
        self.rows(("default", ""))
    }

    fn json(&self) -> Value {
        let contexts = self.0.contexts.iter();
        let contexts = contexts.map(|(name, known)| (name.clone(), context_facts(known)));
        ContextList {
            default: self.0.default.clone(),
            contexts: contexts.collect(),
        }
        .to_json()
    }
}

fn context_facts(known: &KnownContext) -> ContextFacts {
    ContextFacts {
        context: known.context.clone(),
        members: known.members.clone(),
    }
}

struct Show {
    name: String,
    known: KnownContext,
}

impl View for Show {
    fn human(&self) -> Vec<u8> {
        self.plain()
    }

    fn plain(&self) -> Vec<u8> {
        let path = |path: &Path| path.to_string_lossy().into_owned();
        let context = &self.known.context;
        let mut rows = vec![
            ("name", self.name.clone()),
            ("endpoints", context.endpoints.join(",")),
            ("ca", path(&context.ca)),
            ("cert", path(&context.cert)),
            ("key", path(&context.key)),
        ];
        if !self.known.members.is_empty() {
            rows.push(("members", self.known.members.join(",")));
        }
        rows.iter()
            .flat_map(|(name, value)| record([name.as_bytes(), value.as_bytes()]))
            .collect()
    }

    fn json(&self) -> Value {
        ContextShown {
            name: self.name.clone(),
            context: context_facts(&self.known),
        }
        .to_json()
    }
}
