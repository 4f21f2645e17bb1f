#!/usr/bin/env python3
"""Explicit-state model of copies that run beside their originals: can one end an original, or help to lose a write?

`python3 tests/model/copies.py` takes half a minute, `--full` some minutes. Exit code 1: a result differs from the
expected one. The model searches breadth-first through every order of events within a small budget for each kind. n1, n2
and n3 run at their listed addresses; c1 and c2 are copies of n1 and n2, and run elsewhere. `node.py` holds what a node
does on a link; this file adds the door, which decides whether a link is made.

The promises:

- No original is refused, unless an original has admitted a copy that lacked nothing which it knew, and whose original
  it could not reach, neither directly nor through the third one.
- The promise of `lineage.py` about acknowledged writes holds, also after such an admission.
- The copies can be brought to an end.

Time: within the second that a start waits at the door of an original, the originals that reach each other have knocked,
their messages have arrived, and calls are answered. Nothing is assumed of the connections of copies.

Simplified: `identity` is stored at once, and both ends notice at once that a link is lost. Messages arrive at once,
except for the statements on a slow link and what follows them. A call and its answer are one step, so each answer is
fresh. No original moves to another address.
"""
from __future__ import annotations

import sys
import time
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import combinations, permutations
from typing import NamedTuple

from lineage import Model, lacks, order, path_to
from node import Identity, Node, Statement, held_event, newest, put, start_event

ORIGINALS = range(3)
NAMES = "n1", "n2", "n3", "c1", "c2"
EVERY = range(len(NAMES))

Pair = tuple[int, int]      # two processes, by their place in NAMES; a process keeps its address through restarts


@dataclass(frozen=True)
class Case:
    title: str
    expected: str = "kept"      # or the promise that is broken: "REFUSED", "LOST", "RUNS ON"
    without: tuple[str, ...] = ()   # parts of the rule that are switched off
    copies: tuple[int, ...] = (0,)  # whose disks are copied; a second copy of one takes the place of the first
    stops: tuple[int, ...] = ()     # processes that stop, and may start again
    cuts: tuple[Pair, ...] = ()     # originals that may be cut off from each other for a while
    slow: int = 0               # links whose statements take their time
    writes: int = 0
    beyond: bool = False        # the search goes on after an admission that the promise allows
    first: tuple[str, ...] = ()     # the steps with which every order begins
    nodes = len(ORIGINALS)


class State(NamedTuple):
    nodes: tuple[int | None, ...]           # per process, numbered; None before the copy is made
    links: frozenset[Pair] = frozenset()    # in both directions
    queues: tuple[tuple[Pair, tuple[int, ...]], ...] = ()   # (receiver, sender): messages on their way
    waiting: frozenset[Pair] = frozenset()  # (host, visitor): the visitor waits at the door of the host
    homes: frozenset[Pair] = frozenset()    # (host, visitor): the address at which the host last admitted that member
    seconds: frozenset[Pair] = frozenset()  # (host, visitor): the present start is proven a second directory
    cut: frozenset[Pair] = frozenset()      # in both directions
    unreached: frozenset[Pair] = frozenset()    # ghost: (host, copy) passed while its original could not be reached
    excused: bool = False                   # ghost: such a copy was admitted, and lacked nothing
    acked: int = 0
    ids: tuple[int, ...] = (1, 1, 1)        # per member: ids drawn
    # What is left of the budget.
    copies: tuple[int, ...] = ()
    stops: tuple[int, ...] = ()
    cuts: tuple[Pair, ...] = ()
    slow: int = 0


def member(process: int) -> int:
    return process % len(ORIGINALS)


def both(one: int, other: int) -> set[Pair]:
    return {(one, other), (other, one)}


def spend(budget: tuple, item: object) -> tuple:
    at = budget.index(item)
    return budget[:at] + budget[at + 1:]


def events_of(who: int) -> int:
    return start_event(who + 1, 0) - start_event(who, 0)


class World:
    """A state, to be changed by one step."""
    __slots__ = State._fields + ("model",)

    def __init__(self, model: Model, state: State) -> None:
        self.model = model
        for name, value in zip(State._fields, state, strict=True):
            setattr(self, name, value)
        self.queues = dict(state.queues)

    def freeze(self) -> State:
        state = State._make([getattr(self, name) for name in State._fields])
        return state._replace(queues=tuple(sorted(self.queues.items())))

    def has(self, rule: str) -> bool:
        return rule not in self.model.case.without

    def view(self, process: int) -> Node:
        return self.model.view(self.nodes[process])

    def runs(self, process: int) -> bool:
        return self.nodes[process] is not None and bool(self.view(process).ends)

    def place(self, process: int, node: tuple) -> None:
        self.nodes = put(self.nodes, process, self.model.number(node))

    # Processes and links

    def do(self, process: int, name: str, *args: object) -> None:
        number, sent = self.model.react(self.nodes[process], name, *args)
        self.nodes = put(self.nodes, process, number)
        for to, message in sent:
            pair = self.peer(process, to), process
            self.queues[pair] = self.queues.get(pair, ()) + (message,)
        if not self.runs(process):
            self.stop(process)
        elif self.view(process).must_store():
            self.do(process, "store")

    def start(self, process: int) -> None:
        who = member(process)
        self.do(process, "start", self.ids[who])
        self.ids = put(self.ids, who, self.ids[who] + 1)

    def stop(self, process: int) -> None:
        self.place(process, self.view(process).disk())
        for other in EVERY:
            self.part(process, other)
        self.seconds = frozenset(pair for pair in self.seconds if process not in pair)
        self.homes = frozenset(pair for pair in self.homes if pair[0] != process)

    def peer(self, process: int, who: int) -> int | None:
        """The process at the other end of the link to a member."""
        return next((other for other in (who, who + len(ORIGINALS)) if (process, other) in self.links), None)

    def admits(self, host: int, visitor: int) -> bool:
        return (host, visitor) in self.links and self.view(host).ends[member(visitor)].is_admitted()

    def is_open(self, one: int, other: int) -> bool:
        return all(pair in self.links and pair not in self.queues and self.view(pair[0]).ends[member(pair[1])].is_open()
                   for pair in both(one, other))

    def link(self, one: int, other: int) -> None:
        for host, visitor in both(one, other):
            if (before := self.peer(host, member(visitor))) is not None:
                self.part(host, before)
        self.links |= both(one, other)
        for host, visitor in both(one, other):
            self.do(host, "link", member(visitor), False)
            if not self.has("admitted address"):
                self.note_home(host, visitor)

    def part(self, one: int, other: int) -> None:
        """Ends the link or the handshake of two processes."""
        pairs = both(one, other)
        self.waiting -= pairs
        self.unreached -= pairs
        for host, visitor in pairs & self.links:
            self.links -= {(host, visitor)}
            self.queues.pop((host, visitor), None)
            if self.runs(host):
                self.do(host, "unlink", member(visitor))

    def take(self, host: int, visitor: int) -> None:
        message, *rest = self.queues.pop((host, visitor))
        if rest:
            self.queues[host, visitor] = tuple(rest)
        was_admitted = self.admits(host, visitor)
        may_be_admitted = (host, visitor) in self.unreached and not self.has_lost(visitor, self.view(host).past)
        self.do(host, "hear", member(visitor), message)
        is_admitted = self.admits(host, visitor)
        if is_admitted and not was_admitted:
            self.note_home(host, visitor)
        # A copy that has met another one may end the host with the very statement that proves it.
        self.excused |= may_be_admitted and (is_admitted or not self.runs(host))

    def deliver(self) -> None:
        """Lets all messages arrive that no statement holds up."""
        things = self.model.things
        while pair := min((pair for pair, queue in self.queues.items()
                           if not isinstance(things[queue[0]], Statement)), default=None):
            self.take(*pair)

    def exchange(self, one: int, other: int) -> None:
        for pair in sorted(both(one, other)):
            if pair in self.queues:
                self.take(*pair)

    def write(self, leader: int, follower: int) -> None:
        first, second = self.view(leader), self.view(follower)
        log = first.log + ((1 + order(first)[0], self.acked, ()),)
        holders = (first, second) if self.has("held index") else ()
        held = sum(held_event(node.me, entry) for node in holders for _, entry, _ in log)
        for process, known in ((leader, held), (follower, 0)):
            node = Node(self.view(process).freeze())
            node.log, node.past = log, first.past | second.past | known
            self.place(process, node.freeze())
        self.acked += 1
        self.do(leader, "report", (first.me, second.me))

    # The door

    def knows(self, host: int, visitor: int) -> bool:
        return newest(self.view(visitor).record) in self.view(host).seen[member(visitor)]

    def note_home(self, host: int, visitor: int) -> None:
        self.homes = self.homes - {(host, other) for other in rivals(visitor)} | {(host, visitor)}

    def is_in_place(self, host: int, visitor: int) -> bool:
        is_listed = visitor in ORIGINALS and self.has("listed address")
        end = self.view(host).ends[member(visitor)]
        return (host, visitor) in self.homes or is_listed and not (end and end.is_open())

    def passes_at_once(self, host: int, visitor: int) -> bool:
        is_present = self.knows(host, visitor) and not any(self.calls(host, rival) for rival in rivals(visitor))
        return is_present or self.is_in_place(host, visitor) or not self.has("door")

    def calls(self, caller: int, other: int) -> bool:
        """Whether a process takes calls and answers from another one: they are linked, and it has not refused it."""
        return (caller, other) in self.links and not self.view(caller).ends[member(other)].closed

    def knock(self, one: int, other: int) -> None:
        """A handshake begins. The link is made when both doors have let the other process pass."""
        for host, visitor in both(one, other):
            if not self.passes_at_once(host, visitor):
                self.waiting |= {(host, visitor)}
                continue
            self.note_pass(host, visitor)
            for rival in rivals(visitor):
                if (host, rival) in self.waiting:
                    self.part(host, rival)
        if not self.waiting & both(one, other):
            self.link(one, other)

    def answers(self, host: int, visitor: int) -> list[int]:
        """The other directories of the visitor's member that answer a call."""
        def is_called(caller: int, other: int) -> bool:
            return self.calls(caller, other) and self.calls(other, caller)

        relays = [other for other in EVERY if is_called(host, other) and self.has("relay")]
        return [rival for rival in rivals(visitor) if any(is_called(caller, rival) for caller in (host, *relays))]

    def turn_away(self, host: int, visitor: int, rival: int) -> None:
        """Only the answer of a start that some member has admitted proves a second directory."""
        self.part(host, visitor)
        if self.knows(host, rival) or not self.has("admitted answer"):
            self.seconds |= {(host, visitor)}

    def let_pass(self, host: int, visitor: int) -> None:
        self.waiting -= {(host, visitor)}
        self.note_pass(host, visitor)
        if (visitor, host) not in self.waiting:
            self.link(host, visitor)

    def believes(self, asker: int, teller: int) -> bool:
        return self.knows(asker, teller) or teller in ORIGINALS or not self.has("teller")

    # What the promises and the assumption about time need

    def meets(self, one: int, other: int) -> bool:
        return self.runs(one) and self.runs(other) and (one, other) not in self.cut

    def note_pass(self, host: int, visitor: int) -> None:
        if host in ORIGINALS and visitor not in ORIGINALS:
            original = member(visitor)
            third = sum(ORIGINALS) - host - original
            if not (self.meets(host, original) or self.meets(host, third) and self.meets(third, original)):
                self.unreached |= {(host, visitor)}

    def originals_are_settled(self) -> bool:
        return self.excused or all(
            self.waiting & both(*pair) or pair in self.links and not self.queues.keys() & both(*pair)
            for pair in combinations(ORIGINALS, 2) if self.meets(*pair))

    def has_lost(self, process: int, past: int) -> bool:
        return bool(past & events_of(member(process)) & ~self.view(process).own_events())

    def broken_promise(self) -> str | None:
        if not self.excused and any(self.view(original).refused for original in ORIGINALS):
            return "REFUSED"
        for pair in self.links if self.acked else ():
            candidate, voter = map(self.view, pair)
            if (lacks(candidate, self.acked) and order(candidate) >= order(voter) and self.is_open(*pair)
                    and any(self.has_lost(process, candidate.past | voter.past) for process in pair)):
                return "LOST"
        return None


def rivals(process: int) -> list[int]:
    """The other directories of the same member."""
    return [other for other in EVERY if other != process and member(other) == member(process)]


def begin(model: Model) -> State:
    case = model.case
    w = World(model, State((None,) * len(NAMES), copies=case.copies, stops=case.stops, cuts=case.cuts, slow=case.slow))
    for who in ORIGINALS:
        stored = Identity((frozenset(),) * case.nodes, (0,) * case.nodes, True, start_event(who, 0))
        w.place(who, Node((who, False, False, (0,), (), stored, (), (), False, 0, ())).disk())
        w.start(who)
    for pair in combinations(ORIGINALS, 2):
        w.link(*pair)
        w.exchange(*pair)
        w.deliver()
    state = w.freeze()
    for wanted in case.first:
        state = next(w.freeze() for step, w in steps(World(model, state), state) if step == wanted)
    return state


Steps = Iterator[tuple[str, World]]


def operator_steps(now: World, state: State) -> Steps:
    for who in set(state.copies):
        copy = who + len(ORIGINALS)
        if state.nodes[copy] is None or now.view(copy).refused:
            w = World(now.model, state)
            w.copies = spend(state.copies, who)
            w.place(copy, now.view(who).disk())
            yield f"copy {NAMES[who]}", w
    for process in EVERY:
        if now.runs(process) and process in state.stops:
            w = World(now.model, state)
            w.stops = spend(state.stops, process)
            w.stop(process)
            yield f"stop {NAMES[process]}", w
        if state.nodes[process] is not None and not now.runs(process) and not now.view(process).refused:
            w = World(now.model, state)
            w.start(process)
            yield f"start {NAMES[process]}", w
    for one, other in combinations(ORIGINALS, 2):
        if (one, other) in state.cut:
            w = World(now.model, state)
            w.cut -= both(one, other)
            yield f"heal {NAMES[one]} - {NAMES[other]}", w
        elif (one, other) in state.cuts:
            w = World(now.model, state)
            w.cuts, w.cut = spend(state.cuts, (one, other)), state.cut | both(one, other)
            w.part(one, other)
            yield f"cut {NAMES[one]} - {NAMES[other]}", w


def with_statements(step: str, w: World, one: int, other: int) -> Steps:
    """If the step has made a link, its statements arrive at once, unless the budget allows a delay."""
    if (one, other) in w.links:
        if w.slow:
            slow = World(w.model, w.freeze())
            slow.slow -= 1
            yield step + ", slow link", slow
        w.exchange(one, other)
    yield step, w


def door_steps(now: World, state: State) -> Steps:
    for one, other in combinations(EVERY, 2):
        if (member(one) != member(other) and now.meets(one, other)
                and not both(one, other) & (state.links | state.waiting | state.seconds)):
            w = World(now.model, state)
            w.knock(one, other)
            yield from with_statements(f"{NAMES[one]} and {NAMES[other]} knock", w, one, other)
    for host, visitor in sorted(state.waiting):
        answers = now.answers(host, visitor)
        for rival in answers:
            w = World(now.model, state)
            w.turn_away(host, visitor, rival)
            yield f"{NAMES[rival]} answers, {NAMES[host]} turns {NAMES[visitor]} away", w
        if host not in ORIGINALS or not answers and now.originals_are_settled():
            w = World(now.model, state)
            w.let_pass(host, visitor)
            yield from with_statements(f"{NAMES[host]} lets {NAMES[visitor]} pass", w, host, visitor)
    for teller, asker in sorted(state.seconds):
        if (now.has("asking") and now.meets(asker, teller) and now.peer(asker, member(teller)) is None
                and now.believes(asker, teller)):
            w = World(now.model, state)
            node = Node(now.view(asker).freeze())
            node.refused = True
            w.place(asker, node.freeze())
            w.stop(asker)
            yield f"{NAMES[asker]} asks {NAMES[teller]} and ends", w


def link_steps(now: World, state: State) -> Steps:
    for (host, visitor), _ in state.queues:
        w = World(now.model, state)
        w.take(host, visitor)
        yield f"{NAMES[host]} hears {NAMES[visitor]}", w
    if state.acked == now.model.case.writes:
        return
    for leader, follower in permutations(EVERY, 2):
        if (now.is_open(leader, follower) and not lacks(now.view(leader), state.acked)
                and order(now.view(leader)) >= order(now.view(follower))):
            w = World(now.model, state)
            w.write(leader, follower)
            yield f"write {w.acked}, acknowledged by {NAMES[leader]}, {NAMES[follower]}", w


def steps(now: World, state: State) -> Steps:
    """Every event that can come next, and the state after it."""
    for kind in (operator_steps, door_steps, link_steps):
        for step, w in kind(now, state):
            w.deliver()
            yield step, w


class Result(NamedTuple):
    found: str
    path: list[str]             # the shortest way to a broken promise
    states: int
    excused: int                # admissions of a copy that the promise allows


def search(case: Case) -> Result:
    model = Model(case)
    start = begin(model)
    came, queue, excused, copies_end = {start: None}, deque([start]), 0, False
    while queue:
        state = queue.popleft()
        now = World(model, state)
        if broken := now.broken_promise():
            return Result(broken, [*case.first, *path_to(came, state)], len(came), excused)
        copies_end |= not state.excused and all(
            state.nodes[copy] is not None and now.view(copy).refused for who in case.copies for copy in rivals(who))
        for step, w in steps(now, state):
            excused += w.excused and not state.excused
            if (case.beyond or not w.excused) and (after := w.freeze()) not in came:
                came[after] = state, step
                queue.append(after)
    return Result("kept" if copies_end else "RUNS ON", [], len(came), excused)


def and_without(case: Case, *faults: tuple[str, str], broken: str = "REFUSED") -> list[Case]:
    """A case that keeps the promises, and the same without one rule each: its title and its name."""
    return [case, *(replace(case, title=f"the same, {title}", without=(*case.without, rule), expected=broken)
                    for title, rule in faults)]


TWO = 0, 1
EVERY_LINK = (0, 1), (0, 2), (1, 2)
AROUND_N2 = (0, 1), (1, 2)
IDLE = "copy n1", "start c1"
UNHEARD = (*IDLE, "stop n1", "stop n3", "start n3", "n2 and n3 knock", "n3 and c1 knock", "c1 lets n3 pass",
           "n3 lets c1 pass, slow link")
OUTDATED = "copy n1", "copy n2", "start c1", "start c2", "write 1, acknowledged by n1, n2", "stop n1"
SECTIONS = {
    "One copy": [
        *and_without(Case("idle"), ("no door", "door")),
        Case("idle, the copy does not ask", without=("asking",), expected="RUNS ON"),
        Case("busy, a slow link", writes=2, slow=1),
        *and_without(Case("n1 - n3 is cut", cuts=((0, 2),), slow=1), ("calls are not relayed", "relay")),
        *and_without(Case("n1 restarts, busy", stops=(0,), writes=1),
                     ("statements lack the last index", "last index")),
        Case("n1 and n3 restart, a slow link", stops=(0, 2), slow=1, first=IDLE),
        *and_without(Case("n1 returns from an address that is not listed while the statement of its copy is on its way",
                          stops=(0, 2), slow=1, without=("listed address",), first=UNHEARD),
                     ("an answer is a proof before its start is admitted", "admitted answer")),
        *and_without(Case("all restart", stops=(0, 1, 2), first=("stop n3", "stop n1", "start n1", *IDLE)),
                     ("the listed address counts for nothing", "listed address")),
        *and_without(Case("two copies in turn at one address", copies=(0, 0), stops=(0,), writes=1, first=IDLE),
                     ("an address counts before it is admitted", "admitted address")),
    ],
    "Two copies that may meet each other": [
        *and_without(Case("idle", copies=TWO), ("no door", "door")),
        Case("busy", copies=TWO, writes=1),
        *and_without(Case("n1 - n2 is cut", copies=TWO, cuts=((0, 1),)), ("any teller is believed", "teller")),
        Case("n1 restarts, idle", copies=TWO, stops=(0,)),
        *and_without(Case("both lack a write, n1 restarts", copies=TWO, stops=(0,), writes=1, slow=1, first=OUTDATED),
                     ("a node checks itself before the sender", "sender first"),
                     ("news count on any link", "admitted news")),
    ],
    "A copy is admitted while its original is cut off": [
        Case("it takes part in a write", cuts=AROUND_N2, writes=1, beyond=True),
        *and_without(Case("the same without held indexes", cuts=AROUND_N2, writes=1, beyond=True,
                          without=("held index",)),
                     ("a live link excuses a missing start", "no excuse"), broken="LOST"),
    ],
}
SECTIONS_FULL = {
    "One copy, larger budgets": [
        Case("all restart, in any order", stops=(0, 1, 2)),
        Case("n1 and the copy restart, any link is cut", stops=(0, 3), cuts=EVERY_LINK),
        Case("it is admitted, n1 restarts, busy", stops=(0,), cuts=AROUND_N2, writes=1, beyond=True),
    ],
    "Two copies, larger budgets": [
        Case("n1 restarts, busy", copies=TWO, stops=(0,), writes=1),
        Case("n3 restarts, n1 - n3 is cut", copies=TWO, stops=(2,), cuts=((0, 2),)),
        Case("n1 restarts, a slow link", copies=TWO, stops=(0,), slow=1),
        Case("they are admitted, busy", copies=TWO, cuts=AROUND_N2, writes=1, beyond=True, first=OUTDATED[:4]),
    ],
}


def main() -> int:
    began, failed = time.monotonic(), 0
    for title, cases in (SECTIONS | (SECTIONS_FULL if "--full" in sys.argv else {})).items():
        print(title)
        for case in cases:
            since, result = time.monotonic(), search(case)
            as_expected = result.found == case.expected
            failed += not as_expected
            print(f"   {'' if as_expected else 'UNEXPECTED '}{case.title}: {result.found} ({result.states} states, "
                  f"{result.excused} excused, {time.monotonic() - since:.0f} s)", flush=True)
            if result.path:
                print("      " + "; ".join(result.path))
    print(f"{failed} unexpected results, {time.monotonic() - began:.0f} s")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
