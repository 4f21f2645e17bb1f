//! Finds the watchers whose spans have a changed key.
//!
//! The spans form a search tree by their starts, and each node knows how far the spans below it
//! reach. So the work grows with the keys or with the watchers, whichever are fewer, and not with the
//! shape of the spans. Random priorities keep the tree flat (a treap); no result depends on them.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};

use kvd_api::span::Span;
use kvd_store::Store;
use kvd_store::history::ChangedKeys;

/// Ids of watchers, indexed by the keys that they watch.
#[derive(Debug, Default)]
pub struct WatchIndex {
    root: Tree,
    priorities: RandomState,
}

type Tree = Option<Box<Node>>;

#[derive(Debug)]
struct Node {
    span: Span,
    ids: BTreeSet<u64>,
    /// No node below has a higher one.
    priority: u64,
    /// The span with the last end, of this node and all below it.
    furthest: Span,
    /// The earlier spans, and the later ones.
    children: [Tree; 2],
}

impl WatchIndex {
    /// Adds a watcher of a span.
    pub fn add(&mut self, span: &Span, id: u64) {
        add(&mut self.root, span, id, &self.priorities);
    }

    /// Removes a watcher, with the span that it was added with.
    pub fn remove(&mut self, span: &Span, id: u64) {
        remove(&mut self.root, span, id);
    }

    /// The watchers that may have a change from a revision on, in the order of their ids. That is all
    /// of them if the store does not hold those revisions, or has advanced a lot.
    pub fn woken(&self, store: &Store, from: u64) -> Vec<u64> {
        let mut woken = Vec::new();
        if self.root.is_none() {
            return woken;
        }
        match ChangedKeys::since(from, store) {
            Some(keys) => {
                _ = keys
                    .first_from(&[])
                    .map(|key| find(&self.root, &keys, key, &mut woken))
            }
            None => all(&self.root, &mut woken),
        }
        woken.sort_unstable();
        woken
    }
}

/// Orders spans by their ends.
fn reach(span: &Span) -> (bool, &[u8], bool) {
    match span {
        Span::Between { end, .. } => (false, end, false),
        Span::Key(key) => (false, key, true),
        Span::From(_) => (true, &[], false),
    }
}

/// The child of a node below which a span belongs; `None` for the node's own span.
fn side_of(span: &Span, node: &Node) -> Option<usize> {
    let by_end = || reach(span).cmp(&reach(&node.span));
    match span.start().cmp(node.span.start()).then_with(by_end) {
        Ordering::Less => Some(0),
        Ordering::Equal => None,
        Ordering::Greater => Some(1),
    }
}

impl Node {
    /// Must be called after a child has changed.
    fn update(&mut self) {
        let below = self.children.iter().flatten().map(|child| &child.furthest);
        let furthest = below.fold(&self.span, |one, other| {
            std::cmp::max_by_key(one, other, |span| reach(span))
        });
        if reach(furthest) != reach(&self.furthest) {
            self.furthest = furthest.clone();
        }
    }
}

fn add(tree: &mut Tree, span: &Span, id: u64, priorities: &RandomState) {
    let node = tree.get_or_insert_with(|| {
        Box::new(Node {
            span: span.clone(),
            ids: BTreeSet::new(),
            priority: priorities.hash_one(span),
            furthest: span.clone(),
            children: [None, None],
        })
    });
    let Some(side) = side_of(span, node) else {
        node.ids.insert(id);
        return;
    };
    add(&mut node.children[side], span, id, priorities);
    let priority = node.priority;
    if let Some(mut child) = node.children[side].take_if(|child| child.priority > priority) {
        node.children[side] = child.children[1 - side].take();
        node.update();
        let parent = std::mem::replace(node, child);
        node.children[1 - side] = Some(parent);
    }
    node.update();
}

fn remove(tree: &mut Tree, span: &Span, id: u64) {
    let Some(node) = tree else { return };
    if let Some(side) = side_of(span, node) {
        remove(&mut node.children[side], span, id);
        node.update();
    } else if node.ids.remove(&id) && node.ids.is_empty() {
        *tree = join(std::mem::take(&mut node.children));
    }
}

/// Makes one tree of the earlier spans and the later ones.
fn join(mut trees: [Tree; 2]) -> Tree {
    let [earlier, later] = trees
        .each_ref()
        .map(|tree| tree.as_ref().map(|node| node.priority));
    let side = usize::from(later > earlier);
    let mut top = trees[side].take()?;
    if trees[1 - side].is_some() {
        trees[side] = top.children[1 - side].take();
        top.children[1 - side] = join(trees);
        top.update();
    }
    Some(top)
}

/// Goes through the spans in order. `key` is the first changed key that lies before none of the spans
/// so far. Returns the same for the spans after this tree; `None` if no key is left.
fn find<'a>(
    tree: &Tree,
    keys: &ChangedKeys<'a>,
    key: &'a [u8],
    found: &mut Vec<u64>,
) -> Option<&'a [u8]> {
    let Some(node) = tree
        .as_ref()
        .filter(|node| reach(&node.furthest) > (false, key, false))
    else {
        return Some(key);
    };
    let mut key = find(&node.children[0], keys, key, found)?;
    if key < node.span.start() {
        key = keys.first_from(node.span.start())?;
    }
    if node.span.contains(key) {
        found.extend(&node.ids);
    }
    find(&node.children[1], keys, key, found)
}

fn all(tree: &Tree, found: &mut Vec<u64>) {
    if let Some(node) = tree {
        found.extend(&node.ids);
        node.children.iter().for_each(|child| all(child, found));
    }
}
