#!/usr/bin/env python3
"""Explicit-state model of lineage: can a restored, copied or wiped disk help to lose an acknowledged write?

`python3 tests/model/lineage.py` takes about a minute, `--full` some minutes more. Exit code 1: a result differs from
the expected one. The model searches breadth-first through every order of events within a small budget for each kind:
links come up, messages arrive, `identity` becomes durable, writes are acknowledged, nodes restart, and the operator
restores an old copy of a disk or joins a node again. `node.py` holds what a node does. Each message travels on its own:
the messages of a link arrive in order, those to a node that restarts are lost, and those of a node that has stopped may
still arrive.

The promise: an acknowledged write is lost only if the disks of the electing majority hold states that existed together,
that is, none knows of an event (a start, or a write that a log held) which another one has lost. Nothing can tell such
disks from a cluster that was switched off at that moment. What a node had heard but not yet stored when it stopped
counts as never heard. During the bootstrap there is no such excuse: a write must survive as long as one disk holds it.

Simplified: the messages of a write are one step, which waits until the lineage messages before them have arrived. An
election is two steps, and only the last vote travels; a held index is sent with each write, not once a second. A
refused node stays down. At most three voters elect, and votes that a restored disk has forgotten are not modelled.
"""
import sys
import time
from collections import deque
from dataclasses import dataclass
from itertools import combinations
from typing import NamedTuple

from node import Identity, Node, Open, held_event, put, start_event


@dataclass(frozen=True)
class Case:
    title: str
    lost: bool = False          # expected: a write is lost against the promise
    stuck: bool = False         # expected: a dead end before the first write (searched only if `fresh`)
    without: tuple = ()         # parts of the rule that are switched off
    # How it begins. All members have met, unless it says otherwise.
    nodes: int = 3
    voters: tuple = (0, 1, 2)
    fresh: bool = False         # before the bootstrap
    unfounded: tuple = ()       # know all founding members, but went off before they were founded
    strangers: tuple = ()       # pairs of nodes that have never met
    old: bool = False           # all ran the older release when n1 was copied
    upgraded: tuple = ()        # since then
    # What may happen.
    copy: str = ""              # of n1, may come back; taken before its last start ("old") or at any moment ("now")
    swap: bool = False          # the disk that the copy replaced may come back
    wipes: tuple = ()           # nodes that lose their disk and join again
    starts: tuple = (0, 0, 0, 0)  # restarts per node
    draws: tuple = (0,)         # whose starts draw an id: it says nothing about a node whose disk is never lost
    links: tuple = ()           # pairs that may link; none named: all
    cuts: int = 0               # links that are lost while both nodes run
    late: int = 0               # how often `identity` is not stored at once
    waits: bool = False         # appends that came behind news wait until these are stored
    strict: bool = False        # an entry in the log counts as proof of all that its node had heard, stored or not
    writes: int = 1
    change: tuple = ()          # one of the writes may make these the voters
    script: tuple = ()          # only these steps, as long as they are possible

    def fragile(self):
        """Nodes whose disk may be lost."""
        return {0} if self.copy else set(self.wipes)


class Rest(NamedTuple):
    """What is left of the budget, and what belongs to no node."""
    acked: int
    ids: tuple                  # per node: ids drawn
    starts: tuple
    wipes: tuple
    cuts: int
    late: int
    copy: object                # a disk, or "used"


@dataclass(frozen=True)
class Vote:
    """The events on the disk of the voter when it granted its vote, and those that it or the candidate knew of."""
    own: int
    past: int


EVERY_START = sum(start_event(member, boot) for member in range(4) for boot in range(10))


class Model:
    """Nodes and messages are numbered, so that states are small. Each input of a node is worked out once."""

    def __init__(self, case):
        self.case, self.count = case, case.nodes
        self.things, self.numbers, self.reactions, self.views = [], {}, {}, {}

    def number(self, thing):
        at = self.numbers.setdefault(thing, len(self.things))
        if at == len(self.things):
            self.things.append(thing)
        return at

    def view(self, number):
        """A node to look at, not to change."""
        if number not in self.views:
            self.views[number] = Node(self.things[number])
        return self.views[number]

    def react(self, number, name, *args):
        """The node after an input, and what it sends."""
        key = number, name, args
        if key not in self.reactions:
            node = Node(self.things[number], self.case.without)
            if name == "hear":
                args = args[0], self.things[args[1]]
            getattr(node, name)(*args)
            self.reactions[key] = self.number(node.freeze()), tuple((to, self.number(m)) for to, m in node.out)
        return self.reactions[key]


class World:
    """A state, to be changed by one step."""
    __slots__ = "live", "model", "nodes", "queues", "rest"

    def __init__(self, model, state):
        self.model = model
        nodes, queues, self.live, self.rest = state     # live: links (i, k), i < k, that both ends still have
        self.nodes, self.queues = list(nodes), list(queues)

    def freeze(self):
        return tuple(self.nodes), tuple(self.queues), self.live, self.rest

    def change(self, **values):
        self.rest = self.rest._replace(**values)

    def view(self, i):
        return self.model.view(self.nodes[i])

    def place(self, i, node):
        self.nodes[i] = self.model.number(node)

    def do(self, i, name, *args):
        self.nodes[i], sent = self.model.react(self.nodes[i], name, *args)
        for to, message in sent:
            self.post(i, to, message)
        if not self.view(i).ends:
            self.unlink(i)

    def post(self, i, to, message):
        if (min(i, to), max(i, to)) in self.live:
            self.queues[to * self.model.count + i] += (message,)

    def unlink(self, i):
        """Its peers may still read what had arrived."""
        self.live = frozenset(pair for pair in self.live if i not in pair)
        for k in range(self.model.count):
            self.queues[i * self.model.count + k] = ()

    def take(self, i, k):
        at = i * self.model.count + k
        message, self.queues[at] = self.queues[at][0], self.queues[at][1:]
        self.do(i, "hear", k, message)

    def store(self, i):
        while self.view(i).must_store():
            self.do(i, "store")

    def draw(self, i):
        boot = self.rest.ids[i]
        self.change(ids=put(self.rest.ids, i, boot + 1))
        return boot

    def start(self, i, draws=False):
        self.unlink(i)
        self.do(i, "start", self.draw(i) if draws or i in self.model.case.draws else None)

    def upgrade(self, i):
        self.do(i, "upgrade", self.draw(i))
        self.start(i, draws=True)

    def link(self, i, k):
        self.live |= {(i, k)}
        for at in (i * self.model.count + k, k * self.model.count + i):
            self.queues[at] = ()
        old = self.view(i).old, self.view(k).old
        self.do(i, "link", k, old[1])
        self.do(k, "link", i, old[0])

    def meet(self):
        """Links all that are no strangers, and lets everything arrive."""
        count = self.model.count
        for i, k in combinations(range(count), 2):
            if (i, k) not in self.model.case.strangers:
                self.link(i, k)
        while any(self.queues):
            for at in range(count * count):
                while self.queues[at]:
                    self.take(*divmod(at, count))
            for i in range(count):
                self.store(i)
        for i, k in self.live:
            assert self.view(i).ends[k].is_open() and self.view(k).ends[i].is_open(), "healthy nodes do not meet"

    def skip_idle(self):
        """Delivers at once what changes nothing, now or later, and `Open`, which only allows more."""
        model, busy = self.model, True
        while busy:
            busy = False
            for at, queue in enumerate(self.queues):
                if not queue:
                    continue
                i, k = divmod(at, model.count)
                message = model.things[queue[0]]
                if isinstance(message, Vote):
                    idle = not self.is_open(i, k) or not lacks(self.view(i), self.rest.acked)
                else:
                    idle = model.react(self.nodes[i], "hear", k, queue[0]) == (self.nodes[i], ())
                if idle:
                    self.queues[at], busy = queue[1:], True
                elif isinstance(message, Open):
                    self.take(i, k)
                    busy = True

    def is_open(self, i, k):
        ends = self.view(i).ends
        return bool(ends) and ends[k] is not None and ends[k].is_open()


def joined(case, who, boot, founded=False):
    past = start_event(who, boot) if who in case.fragile() else 0
    stored = Identity((frozenset(),) * case.nodes, (0,) * case.nodes, founded, past)
    return Node((who, case.old, False, (boot,), (), stored, (), (), False, 0, ())).disk()


def begin(model):
    case, count = model.case, model.count
    rest = Rest(0, (1,) * count, case.starts[:count], case.wipes, case.cuts, case.late, None)
    w = World(model, ((0,) * count, ((),) * count ** 2, frozenset(), rest))
    for m in range(count):
        founded = not case.fresh and (m in case.voters or "added nodes wait" in case.without)
        w.place(m, joined(case, m, 0, founded))
        w.start(m, draws=not case.fresh)
    if case.fresh:
        return w.freeze()
    w.meet()
    if case.copy == "old":
        w.change(copy=w.view(0).disk())
        for m in case.upgraded:
            w.upgrade(m)
        if case.old:
            w.meet()
        else:
            w.start(0)
    for m in case.unfounded:
        node = Node(w.view(m).disk())
        births = tuple(frozenset(pair for pair in pairs if pair[0] == 0) for pairs in node.stored.seen)
        node.stored = node.stored._replace(seen=births, founded=False)
        w.place(m, node.freeze())
        w.start(m)
    return w.freeze()


def lacks(node, acked):
    return not {write for _, write, _ in node.log} >= set(range(acked))


def order(node):
    return (node.log[-1][0] if node.log else 0), len(node.log)


def voters(case, node):
    """A configuration counts as soon as it is in the log."""
    return next((config for _, _, config in reversed(node.log) if config), case.voters)


def may_link(case, node, other):
    """A node that knows of a removal does not let the removed member in."""
    return all(b.me in voters(case, a) or voters(case, a) == case.voters for a, b in ((node, other), (other, node)))


def majorities(before, after, leader, ready):
    """The smallest sets of followers that commit an entry. A change needs majorities of both configurations."""
    found = []
    for size in range(1, len(ready)):
        for followers in combinations(sorted(ready - {leader}), size):
            quorum = {leader, *followers}
            if (all(2 * len(quorum & set(config)) > len(config) for config in (before, after))
                    and not any(set(smaller) < set(followers) for smaller in found)):
                found.append(followers)
    return found


def write(w, leader, followers, config):
    case, members = w.model.case, (leader, *followers)
    term = 1 + max(order(w.view(m))[0] for m in members)
    log = w.view(leader).log + ((term, w.rest.acked, config),)
    past = 0
    for m in members:
        past |= w.view(m).past
    for m in members:
        node = Node(w.view(m).freeze())
        node.log, node.past = log, past
        if case.strict:
            node.stored = node.stored._replace(past=node.stored.past | past & EVERY_START)
        if m == leader:
            node.past |= sum(held_event(who, entry) for who in case.fragile() & set(members) for _, entry, _ in log)
        w.place(m, node.freeze())
    w.change(acked=w.rest.acked + 1)
    w.do(leader, "report", tuple(sorted(members)))


def steps(model, state):
    """Every event that can come next, and the state after it. A node that is off is one to which nothing happens."""
    views = [model.view(n) for n in state[0]]
    for i, node in enumerate(views):
        yield from operator_steps(model, state, i, node)
        if not node.ends:
            continue
        if node.must_store():
            w = World(model, state)
            w.store(i)
            yield f"n{i + 1} stores", w
        for k, other in enumerate(views):
            if k != i:
                yield from message_steps(model, state, i, k)
                if other.ends:
                    yield from link_steps(model, state, i, k, node, other)
        yield from write_steps(model, state, i, views)


def operator_steps(model, state, i, node):
    case, rest = model.case, state[3]
    if rest.starts[i] and not node.refused:
        w = World(model, state)
        w.change(starts=put(rest.starts, i, rest.starts[i] - 1))
        w.start(i)
        yield f"restart n{i + 1}", w
    if i in rest.wipes:
        w = World(model, state)
        at = rest.wipes.index(i)
        w.change(wipes=rest.wipes[:at] + rest.wipes[at + 1:])
        w.place(i, joined(case, i, w.draw(i)))
        w.start(i)
        yield f"wipe n{i + 1} and join again", w
    if i == 0 and case.copy == "now" and not rest.copy and node.ends:
        w = World(model, state)
        w.change(copy=node.disk())
        yield "copy the disk of n1", w
    # Before the first write there is nothing to lose.
    if i == 0 and rest.copy and rest.copy != "used" and rest.acked:
        for upgrade in sorted({False, case.old}):
            w = World(model, state)
            w.place(0, rest.copy)
            w.change(copy=node.disk() if case.swap and not node.refused else "used")
            if upgrade:
                w.upgrade(0)
            else:
                w.start(0)
            yield "restore n1 from the copy" + " with the new program" * upgrade, w


def message_steps(model, state, i, k):
    """The next message from k to i. `identity` is stored at once, unless the budget allows a delay."""
    rest, queue = state[3], state[1][i * model.count + k]
    if not queue:
        return
    message = model.things[queue[0]]
    step = f"n{i + 1} hears n{k + 1} ({type(message).__name__})"
    w = World(model, state)
    if isinstance(message, Vote):
        yield f"n{i + 1} leads without the write", judge(model, state, i, k, message)
        w.queues[i * model.count + k] = queue[1:]
        yield f"n{i + 1} does not hear the vote", w
        return
    w.take(i, k)
    if w.view(i).must_store():
        if rest.late:
            slow = World(model, w.freeze())
            slow.change(late=rest.late - 1)
            yield step + ", not yet stored", slow
        w.store(i)
    yield step, w


def judge(model, state, candidate, voter, vote):
    """Whether the promise allows this election. Held indexes that arrive with the vote are too young to count."""
    nodes = [model.view(n) for n in state[0]]
    if model.case.fresh or model.case.unfounded:
        excused = all(lacks(node, state[3].acked) for node in nodes)
    else:
        every = [start_event(m, 16) - start_event(m, 0) for m in (candidate, voter)]
        lost = every[0] & ~nodes[candidate].own_events() | every[1] & ~vote.own
        excused = not lost & (nodes[candidate].past & EVERY_START | vote.past)
    return "excused" if excused else "lost"


def link_steps(model, state, i, k, node, other):
    case, queues, rest = model.case, state[1], state[3]
    whole = (min(i, k), max(i, k)) in state[2]
    if i < k and (not whole or rest.cuts) and (not case.links or (i, k) in case.links) and may_link(case, node, other):
        w = World(model, state)
        w.link(i, k)
        if whole:
            w.change(cuts=rest.cuts - 1)
        yield f"link n{i + 1} - n{k + 1}", w
    to_i, to_k = queues[i * model.count + k], queues[k * model.count + i]
    if (lacks(node, rest.acked) and whole and node.ends[k].is_open() and other.ends[i].is_open() and not to_k
            and order(node) >= order(other) and {i, k} <= set(voters(case, node))
            and not any(isinstance(model.things[message], Vote) for message in to_i)):
        w = World(model, state)
        w.post(k, i, model.number(Vote(other.own_events(), node.past | other.past)))
        yield f"n{k + 1} votes for n{i + 1}", w


def write_steps(model, state, i, views):
    case, queues, rest, node = model.case, state[1], state[3], views[i]
    before = voters(case, node)
    if rest.acked == case.writes or lacks(node, rest.acked) or i not in before:
        return
    ready = {i}
    for k, other in enumerate(views):
        if (k != i and (min(i, k), max(i, k)) in state[2] and node.ends[k].is_open() and other.ends[i].is_open()
                and order(node) >= order(other) and not queues[i * model.count + k] and not queues[k * model.count + i]
                and not (case.waits and (node.must_store() or other.must_store()))):
            ready.add(k)
    for config in sorted({(), case.change}):
        if config == before:
            continue
        for followers in majorities(before, config or before, i, ready):
            w = World(model, state)
            write(w, i, followers, config)
            names = ", ".join(f"n{m + 1}" for m in (i, *followers))
            yield f"{'change of members' if config else 'write'} {rest.acked + 1}, acknowledged by {names}", w


def path_to(came, state):
    path = []
    while came[state]:
        state, step = came[state]
        path.append(step)
    return path[::-1]


class Result(NamedTuple):
    lost: object                # the shortest way there, or None
    stuck: object
    states: int
    excused: int                # elections without an acknowledged write that the promise allows


def follows(case, came, state, step):
    """Whether a script, if there is one, has this step next."""
    if not case.script:
        return True
    done = len(path_to(came, state))
    return done < len(case.script) and case.script[done] == step


def search(case):
    model = Model(case)
    first = begin(model)
    came, queue, excused, back, live = {first: None}, deque([first]), 0, {}, set()
    while queue:
        state = queue.popleft()
        for step, w in steps(model, state):
            if not follows(case, came, state, step):
                continue
            if w == "lost":
                return Result(path_to(came, state) + [step], None, len(came), excused)
            if w == "excused":
                excused += 1
                continue
            w.skip_idle()
            for m in range(case.nodes):
                assert w.view(m).ends or m in case.fragile(), f"healthy n{m + 1} was refused: {path_to(came, state)}"
            after = w.freeze()
            if case.fresh and not state[3].acked and not step.startswith("wipe"):
                if after[3].acked:
                    live.add(state)
                else:
                    back.setdefault(after, []).append(state)
            if after not in came:
                came[after] = (state, step)
                queue.append(after)
    return Result(None, dead_end(came, back, live) if case.fresh else None, len(came), excused)


def dead_end(came, back, live):
    """A way to a state from which no first write can be reached unless another disk is lost."""
    todo = list(live)
    while todo:
        for state in back.get(todo.pop(), ()):
            if state not in live:
                live.add(state)
                todo.append(state)
    return next((path_to(came, state) for state in came if not state[3].acked and state not in live), None)


ALONE = ((0, 3), (1, 3), (2, 3))
KNOWS_N2 = ((0, 3), (2, 3))
TO_N1 = ((0, 1), (0, 2))
TWO_DISKS = (
    "write 1, acknowledged by n2, n3", "link n1 - n3", "n1 hears n3 (Statement)", "n3 hears n1 (Statement)",
    "restore n1 from the copy", "link n1 - n2", "n1 hears n2 (Statement)", "n2 hears n1 (Statement)",
    "write 2, acknowledged by n2, n1", "link n1 - n3", "n3 hears n1 (Statement)", "n3 hears n2 (News)",
    "restore n1 from the copy", "link n1 - n3", "n1 hears n3 (Statement)", "n3 hears n1 (Statement)", "n1 votes for n3",
    "n3 leads without the write")
SECTIONS = {
    "Running cluster": [
        Case("old disk of n1", copy="old"),
        Case("old disk of n1, news are not passed on", copy="old", writes=2, without=("passing on",), lost=True),
        Case("old disk of n1, a start is news only to the peer that met it", copy="old", writes=2,
             without=("direct news", "held index"), lost=True),
        Case("old disk of n1, n3 has never met n1", copy="old", strangers=((0, 2),)),
        Case("old disk of n1 restarts, the record names one start", copy="old", starts=(1, 0, 0),
             without=("long record",), lost=True),
        Case("old disk of n1 restarts, refusals are not stored", copy="old", starts=(1, 0, 0),
             without=("stored refusal", "held index"), lost=True),
        Case("copy of the running n1", copy="now", draws=(), writes=2),
        Case("copy of the running n1, no held index", copy="now", draws=(), without=("held index",), lost=True),
        Case("n1 wiped", wipes=(0,), starts=(1, 0, 0)),
    ],
    "Two disks of n1 in turn: n3 knows a start that the old one lacks, n2 writes with it, then the first one returns": [
        Case("a refused disk speaks for the starts of others", copy="old", swap=True, writes=2,
             without=("held index", "closed record"), script=TWO_DISKS, lost=True),
        Case("it does not", copy="old", swap=True, writes=2, without=("held index",), script=TWO_DISKS),
    ],
    "Bootstrap": [
        Case("n1 wiped", fresh=True, draws=(), wipes=(0,)),
        Case("n1 wiped, hearing all others is enough", fresh=True, draws=(), wipes=(0,), without=("agreement",),
             lost=True),
        Case("n1 wiped, n3 not yet founded, n4 added", nodes=4, unfounded=(2,), strangers=ALONE, wipes=(0,),
             links=((0, 2), (0, 3))),
        Case("n1 wiped, n3 not yet founded, n4 added and founded from the start", nodes=4, unfounded=(2,),
             strangers=ALONE,
             wipes=(0,), links=((0, 2), (0, 3)), without=("added nodes wait",), lost=True),
    ],
    "Upgrade from the older release, then n1 gets its old disk, with the old or the new program": [
        Case("all upgraded", old=True, upgraded=(0, 1, 2), copy="old"),
        Case("n3 not upgraded", old=True, upgraded=(0, 1), copy="old", starts=(1, 0, 0), lost=True),
    ],
    "One change of members": [
        Case("n1 replaced by n4, its old disk returns", nodes=4, strangers=KNOWS_N2, copy="old", change=(1, 2, 3),
             links=TO_N1),
    ],
}
SECTIONS_FULL = {
    "Running cluster, larger budgets": [
        Case("no disk lost", draws=(0, 1, 2), starts=(1, 1, 0)),
        Case("old disk of n1, n3 restarts", copy="old", starts=(0, 0, 1)),
        # The held index plays no part in these, and its messages would multiply the states.
        Case("old disk of n1, n3 restarts, news stored late", copy="old", starts=(0, 0, 1), late=1, writes=2,
             links=TO_N1,
             without=("held index",)),
        Case("the same, and the log counts as proof of what was heard", copy="old", starts=(0, 0, 1), late=1, writes=2,
             links=TO_N1, without=("held index",), strict=True, lost=True),
        Case("the same, and appends wait for the store", copy="old", starts=(0, 0, 1), late=1, writes=2, links=TO_N1,
             without=("held index",), strict=True, waits=True),
        Case("n2 and n3 have never met, news stored late", copy="old", strangers=((1, 2),), late=1, writes=2,
             without=("held index",)),
        Case("the same, and statements tell only what is stored", copy="old", strangers=((1, 2),), late=1, writes=2,
             without=("held index", "statement from memory"), lost=True),
        Case("copy of the running n1, n1 restarts", copy="now", starts=(1, 0, 0)),
        Case("copy of the running n1, n3 restarts", copy="now", draws=(), starts=(0, 0, 1)),
    ],
    "Bootstrap, larger budgets": [
        Case("n1 wiped, n2 restarts", fresh=True, draws=(), wipes=(0,), starts=(0, 1, 0)),
        Case("n1 wiped, a link is cut", fresh=True, draws=(), wipes=(0,), cuts=1),
        Case("n1 wiped twice", fresh=True, draws=(), wipes=(0, 0)),
    ],
    "Upgrade, larger budgets": [
        Case("all upgraded, n1 restarts twice", old=True, upgraded=(0, 1, 2), copy="old", starts=(2, 0, 0)),
    ],
    "One change of members, more cases": [
        Case("n3 replaced by n4, old disk of n1, n1 and n3 elect", nodes=4, strangers=KNOWS_N2, copy="old",
             change=(0, 1, 3), links=TO_N1),
        Case("n3 replaced by n4, old disk of n1, n1 and n4 elect", nodes=4, strangers=KNOWS_N2, copy="old",
             change=(0, 1, 3), links=((0, 1), (0, 3))),
        Case("the same, news are not passed on", nodes=4, strangers=KNOWS_N2, copy="old", writes=2, change=(0, 1, 3),
             links=((0, 1), (0, 3)), without=("passing on",), lost=True),
    ],
}


def main():
    began, failed = time.monotonic(), 0
    for title, cases in (SECTIONS | (SECTIONS_FULL if "--full" in sys.argv else {})).items():
        print(title)
        for case in cases:
            since, result = time.monotonic(), search(case)
            as_expected = (bool(result.lost), bool(result.stuck)) == (case.lost, case.stuck)
            failed += not as_expected
            found = "LOST" if result.lost else "STUCK" if result.stuck else "kept"
            print(f"   {'' if as_expected else 'UNEXPECTED '}{case.title}: {found} ({result.states} states, "
                  f"{result.excused} excused, {time.monotonic() - since:.0f} s)", flush=True)
            for path in filter(None, (result.lost, result.stuck)):
                print("      " + "; ".join(path))
    print(f"{failed} unexpected results, {time.monotonic() - began:.0f} s")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
