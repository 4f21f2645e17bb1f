//! Elections: a lock whose holder is the leader, and whose value others observe.

use std::fmt;
use std::time::Duration;

use kvd_api::lock::Participant;

use super::locks::checked_name;
use super::{Entry, Error, Kv};
use crate::client::pause::{Pause, is_final};
use crate::client::sync_future::SyncFuture;
use crate::client::{ClientError, Lock, Watch};

/// An election among programs. It is the same election as that of `kvctl elect NAME`.
///
/// ```no_run
/// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
/// let election = kv.election("scheduler");
/// let leadership = election.campaign("host7", std::time::Duration::from_secs(10)).await?;
/// println!("this program leads");
/// leadership.lost().await;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Election {
    kv: Kv,
    name: String,
}

/// Follows the leader of an election. [`Election::observe`] creates it and has an example.
#[must_use = "an observer does nothing until `next` is called"]
pub struct Observer {
    election: Election,
    /// The last result of `next`; `None` before the first one.
    told: Option<Option<Entry>>,
    /// The changes that can end that result. `None`: the leader must be looked up.
    watch: Option<Watch>,
    /// The look in progress. It outlives a cancelled call, so that short calls make progress.
    looking: Option<SyncFuture<Looked>>,
}

/// The leader, and the changes that can end its leadership.
type Looked = Result<(Option<Entry>, Watch), ClientError>;

impl Kv {
    /// The election of this name. [`Election`] has an example.
    ///
    /// ```
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// let leader = kv.election("scheduler").leader().await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn election(&self, name: &str) -> Election {
        Election {
            kv: self.clone(),
            name: name.to_owned(),
        }
    }
}

impl Election {
    /// Waits until this client leads. Candidates lead in the order of their arrival.
    ///
    /// The client leads for as long as it holds the returned lock. [`Lock::release`] resigns, and
    /// [`Lock::set_value`] changes what observers see. See [`Kv::lock`] for `value`, `ttl` and
    /// outages.
    ///
    /// ```
    /// # async fn example(election: kvd_client::Election) -> Result<(), kvd_client::Error> {
    /// let leadership = election.campaign("host7", std::time::Duration::from_secs(10)).await?;
    /// println!("this program leads");
    /// leadership.release().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn campaign(&self, value: impl AsRef<[u8]>, ttl: Duration) -> Result<Lock, Error> {
        self.kv.lock(&self.name, value, ttl).await
    }

    /// The key of the leader, if there is one. It has the leader's value, and its
    /// [`create_revision`](Entry::create_revision) is the fencing number.
    pub async fn leader(&self) -> Result<Option<Entry>, Error> {
        let holder = self.kv.client.lock_holder(checked_name(&self.name)?);
        Ok(holder.await?.map(Entry::from))
    }

    /// Follows the leader, without being a candidate.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// let mut leaders = kv.election("scheduler").observe();
    /// loop {
    ///     match leaders.next().await? {
    ///         Some(leader) => println!("{} leads", leader.text()?),
    ///         None => println!("nobody leads"),
    ///     }
    /// }
    /// # }
    /// ```
    pub fn observe(&self) -> Observer {
        Observer {
            election: self.clone(),
            told: None,
            watch: None,
            looking: None,
        }
    }

    async fn look(self) -> Looked {
        // Read first, so that the watch has every change that the look has missed.
        let revision = self.kv.client.newest_revision().await?;
        let leader = self.kv.client.lock_holder(&self.name).await?;
        let watch = match &leader {
            Some(leader) => self.kv.watch(&leader.key),
            None => self.kv.watch_prefix(self.prefix()),
        };
        Ok((leader.map(Entry::from), watch.from_revision(revision + 1)))
    }

    fn prefix(&self) -> String {
        format!("{}/", self.name)
    }
}

impl Observer {
    /// Returns the present leader at the first call. Later calls wait until the leader or its value
    /// is another one. A leader that comes and goes between two calls may be skipped.
    ///
    /// This is cancel safe: the next call continues the cancelled one. Its result may then be as
    /// old as the cancelled call, and a change since then is the result of the call after it.
    ///
    /// ```
    /// # async fn example(mut leaders: kvd_client::Observer) -> Result<(), kvd_client::Error> {
    /// while leaders.next().await?.is_none() {}
    /// println!("somebody leads");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The first call fails as [`Election::leader`] does. Later calls wait through outages, and
    /// fail only if the client is closed or lacks the right to the keys.
    pub async fn next(&mut self) -> Result<Option<Entry>, Error> {
        checked_name(&self.election.name)?;
        let mut pause = Pause::new();
        loop {
            if self.wait_for_change().await.is_err() {
                // The look needs no history, and fails too if the cause lasts.
                pause.wait().await;
            }
            match self.look().await {
                Ok(leader) if self.told.as_ref() == Some(&leader) => {}
                Ok(leader) => return Ok(self.told.insert(leader).clone()),
                Err(error) if is_final(&error) || self.told.is_none() => return Err(error.into()),
                Err(_) => pause.wait().await,
            }
        }
    }

    /// Data below the name is passed over, because each look costs the cluster a write.
    async fn wait_for_change(&mut self) -> Result<(), ClientError> {
        let prefix = self.election.prefix();
        while let Some(watch) = &mut self.watch {
            let revision = watch.next().await.inspect_err(|_| self.watch = None)?;
            let matters = revision.changes.iter().any(|change| match &change.now {
                Some(item) => Participant::candidate(&prefix, item).is_some(),
                None => matches!(self.told, Some(Some(_))),
            });
            if matters {
                self.watch = None;
            }
        }
        Ok(())
    }

    async fn look(&mut self) -> Result<Option<Entry>, ClientError> {
        let begin = || SyncFuture::new(self.election.clone().look());
        let looked = self.looking.get_or_insert_with(begin).await;
        self.looking = None;
        let (leader, watch) = looked?;
        self.watch = Some(watch);
        Ok(leader)
    }
}

impl fmt::Debug for Observer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Observer")
            .field("election", &self.election)
            .finish_non_exhaustive()
    }
}
