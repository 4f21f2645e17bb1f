//! Reads the records in data directories, and checks that they belong together.

use std::path::{Path, PathBuf};

use kvd_client::{events, node_dir};
use kvd_timeline::NodeRecords;

use crate::connect::cluster_of_data;
use crate::fault::Fault;
use crate::output::Printer;

/// What was read in the data directory of a node.
pub(crate) struct DataDir {
    path: PathBuf,
    /// `None` if its identity cannot be read, as in a copy of the event files alone.
    cluster: Option<u32>,
    pub(crate) records: NodeRecords,
}

/// Reads directories of different nodes of one cluster.
pub(crate) fn read_all(paths: &[PathBuf], printer: &Printer) -> Result<Vec<DataDir>, Fault> {
    let mut dirs: Vec<DataDir> = Vec::new();
    for path in paths {
        let dir = DataDir::read(path, printer)?;
        dirs.iter().try_for_each(|it| dir.check_beside(it))?;
        dirs.push(dir);
    }
    Ok(dirs)
}

impl DataDir {
    fn read(path: &Path, printer: &Printer) -> Result<DataDir, Fault> {
        let data = node_dir::data_dir(path).map_err(|error| {
            Fault::usage(error).with_help("give the path of the data directory that you mean")
        })?;
        let records = read_records(&data)?;
        let cluster = cluster_of_data(&data);
        if let Err(error) = &cluster {
            let path = path.display();
            printer.trace(format_args!("the cluster of {path} is not known: {error}"));
        }
        Ok(DataDir {
            path: path.to_owned(),
            cluster: cluster.ok().map(|id| id.0),
            records,
        })
    }

    fn check_beside(&self, other: &DataDir) -> Result<(), Fault> {
        let both = format!("{} and {}", other.path.display(), self.path.display());
        if other.cluster.is_some_and(|id| self.is_foreign_to(id)) {
            return Err(Fault::usage(format!("{both} belong to different clusters")));
        }
        let node = &self.records.node;
        if *node == other.records.node {
            return Err(Fault::usage(format!("{both} both belong to {node}"))
                .with_help("name one directory for each node"));
        }
        Ok(())
    }

    /// Fails if the directory does not belong to the cluster whose nodes answer.
    pub(crate) fn check_cluster(&self, id: u32, name: &str) -> Result<(), Fault> {
        if !self.is_foreign_to(id) {
            return Ok(());
        }
        let path = self.path.display();
        let what = format!("{path} belongs to another cluster than the running nodes of {name}");
        Err(Fault::usage(what).with_help("choose the cluster of the directory with --context"))
    }

    fn is_foreign_to(&self, cluster: u32) -> bool {
        self.cluster.is_some_and(|own| own != cluster)
    }
}

fn read_records(dir: &Path) -> Result<NodeRecords, Fault> {
    let folder: PathBuf = dir.join(events::DIR);
    if !folder.is_dir() {
        return Err(
            Fault::usage(format!("{} does not exist", folder.display())).with_help(
                "--data-dir takes a node's directory, or its data directory: node.data in kvd.toml",
            ),
        );
    }
    let page = events::read(&folder, 0, 0, usize::MAX)
        .map_err(|error| Fault::usage(format!("{} cannot be read: {error}", folder.display())))?;
    let mut read = NodeRecords::parse(&dir.display().to_string(), &page.lines);
    if let Some(record) = read.records.last() {
        let name = record.node.clone();
        for gap in &mut read.gaps {
            *gap = gap.replacen(&read.node, &name, 1);
        }
        read.node = name;
    }
    Ok(read)
}
