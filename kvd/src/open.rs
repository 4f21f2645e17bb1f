//! Opens or creates nodes in one call, and stops them in one.

use std::path::Path;

use kvd_store::machine::Machines;

use crate::exit::Failure;
use crate::node::Node;
use crate::offline::local;

impl Node {
    /// Starts the node of a directory. A new or empty directory first becomes a cluster of one node
    /// on a loopback port, with certificates for ten years.
    ///
    /// The settings are in `kvd.toml` in the directory, and the keys of the cluster in `keys`. The
    /// directory may be moved while the node is stopped.
    ///
    /// A member of a larger cluster should use [`Node::open_member`]: if its directory were
    /// missing, this call would start an empty cluster.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// let node = kvd::node::Node::open("data")?;
    /// let kv = node.client(std::time::Duration::from_secs(5)).kv();
    /// kv.put("color", "red").await?;
    /// node.stop()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The directory holds other files, or the files of the node are lost; or as for
    /// [`Node::start`]. A creation that was interrupted goes on with the next call.
    pub fn open(dir: impl AsRef<Path>) -> Result<Node, Failure> {
        Node::open_with(dir, Machines::new())
    }

    /// As [`Node::open`], with state machines of the user: one, or [`Machines`] of several.
    ///
    /// ```no_run
    /// # fn example(bank: impl kvd::machine::StateMachine) -> Result<(), kvd::exit::Failure> {
    /// let node = kvd::node::Node::open_with("data", bank)?;
    /// # node.stop()
    /// # }
    /// ```
    ///
    /// # Errors
    /// As for [`Node::open`].
    ///
    /// # Panics
    /// As [`Machines::with`].
    pub fn open_with(
        dir: impl AsRef<Path>,
        machines: impl Into<Machines>,
    ) -> Result<Node, Failure> {
        Node::start_with(local::one_node(dir.as_ref())?, machines)
    }

    /// Starts a cluster of `count` nodes in this process, for trials and tests. The nodes are in
    /// `n1`, `n2`... below the directory. A new or empty one gets them as in [`Node::open`].
    ///
    /// ```no_run
    /// use kvd::{machine::Machines, node::Node};
    ///
    /// let nodes = Node::open_cluster("data", 3, Machines::new())?;
    /// assert_eq!(nodes[2].name(), "n3");
    /// Node::stop_all(nodes)?;
    /// # Ok::<(), kvd::exit::Failure>(())
    /// ```
    ///
    /// # Errors
    /// `count` is not from 1 to 9, or does not fit the cluster in the directory; or as for
    /// [`Node::open`]. No node runs then.
    ///
    /// # Panics
    /// As [`Machines::with`].
    pub fn open_cluster(
        dir: impl AsRef<Path>,
        count: usize,
        machines: impl Into<Machines>,
    ) -> Result<Vec<Node>, Failure> {
        let machines = machines.into();
        let mut nodes = Vec::new();
        for config in local::cluster(dir.as_ref(), count)? {
            match Node::start_with(config, machines.clone()) {
                Ok(node) => nodes.push(node),
                Err(failure) => {
                    // The directories must be free for the next call. The first failure is the
                    // one that explains.
                    let _ = Node::stop_all(nodes);
                    return Err(failure);
                }
            }
        }
        Ok(nodes)
    }

    /// Starts a member of a cluster on several machines. At the first call it joins with the bundle
    /// that `kvctl init` or `kvctl member add` has written. Delete the bundle afterwards: it is
    /// secret, and later calls do not need it.
    ///
    /// ```no_run
    /// use kvd::{machine::Machines, node::Node};
    ///
    /// let node = Node::open_member("n1.kvd", "/var/lib/app", Machines::new())?;
    /// # Ok::<(), kvd::exit::Failure>(())
    /// ```
    ///
    /// # Errors
    /// The directory has no node and the bundle cannot be used, or it has another node than the
    /// bundle; or as for [`Node::start`].
    ///
    /// # Panics
    /// As [`Machines::with`].
    pub fn open_member(
        bundle: impl AsRef<Path>,
        dir: impl AsRef<Path>,
        machines: impl Into<Machines>,
    ) -> Result<Node, Failure> {
        Node::start_with(local::member(bundle.as_ref(), dir.as_ref())?, machines)
    }

    /// Hands leadership over, stops the node and waits for that. It blocks for up to 5 s.
    ///
    /// ```no_run
    /// let node = kvd::node::Node::open("data")?;
    /// node.stop()?;
    /// let again = kvd::node::Node::open("data")?;
    /// # Ok::<(), kvd::exit::Failure>(())
    /// ```
    ///
    /// # Errors
    /// The reason, if the node had stopped by itself.
    pub fn stop(self) -> Result<(), Failure> {
        self.shutdown();
        self.join()
    }

    /// Stops several nodes at once. One after the other, the last would wait for a quorum that is
    /// gone.
    ///
    /// ```no_run
    /// # use kvd::{machine::Machines, node::Node};
    /// let nodes = Node::open_cluster("data", 3, Machines::new())?;
    /// Node::stop_all(nodes)?;
    /// # Ok::<(), kvd::exit::Failure>(())
    /// ```
    ///
    /// # Errors
    /// The first reason, if a node had stopped by itself. All nodes have stopped in any case.
    pub fn stop_all(nodes: Vec<Node>) -> Result<(), Failure> {
        nodes.iter().for_each(Node::shutdown);
        let ends: Vec<_> = nodes.into_iter().map(Node::join).collect();
        ends.into_iter().collect()
    }
}
