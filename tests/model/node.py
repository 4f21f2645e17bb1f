"""What a node does with lineage messages: a state machine without network and disk, for both models.

Each input changes the node and leaves messages in `out`. `without` names the parts of the rule that are switched off.
"""
from dataclasses import dataclass
from typing import NamedTuple


@dataclass(frozen=True)
class Statement:
    """What a node says of itself and of others when a link comes up."""
    founded: bool
    record: tuple
    last: int
    seen: tuple
    held: tuple
    past: int


@dataclass(frozen=True)
class News:
    """What it has learnt since."""
    pairs: frozenset        # (member, (counter, id))
    held: tuple
    past: int


@dataclass(frozen=True)
class Open:
    """The sender has stored the incarnation of the receiver."""


@dataclass(frozen=True)
class Hello:
    """All that a node of the older release sends and understands."""
    pair: tuple
    old: bool


@dataclass(frozen=True)
class Refusal:
    """The close code of the older release. It is not stored."""


class End(NamedTuple):
    """What a node remembers of the current link to a peer."""
    record: tuple = None    # stated by a founded peer
    births: tuple = None    # ids that an unfounded peer says it has stored
    owes: bool = False      # sends `Open` once `identity` is stored
    sent: bool = False
    got: bool = False
    closed: bool = False    # the peer lacks a pair or an entry

    def is_admitted(self) -> bool:
        return self.record is not None and not self.closed

    def is_open(self):
        return self.sent and self.got and not self.closed


class Identity(NamedTuple):
    """What the file `identity` says besides the node's own record."""
    seen: tuple             # per member: frozenset of (counter, id)
    held: tuple             # per member: length that its log is known to have reached
    founded: bool
    past: int               # ghost: the events that this disk knows of, directly or not


BITS = 16                   # events of one member: starts 0..9, writes held 10..15


def start_event(member, boot):
    return 1 << (member * BITS + boot)


def held_event(member, write):
    return 1 << (member * BITS + 10 + write)


def put(values, at, value):
    return values[:at] + (value,) + values[at + 1:]


def contains(record, pairs):
    """None stands for a start that the record no longer names; it counts as contained."""
    return all(counter < len(record) and record[counter] in (None, boot) for counter, boot in pairs)


def newest(record):
    return len(record) - 1, record[-1]


def births(who, record, seen):
    """Per member the id of counter 0, as far as a node has stored it."""
    ids = [next((boot for counter, boot in pairs if counter == 0), None) for pairs in seen]
    return put(tuple(ids), who, record[0])


class Node:
    """`record`, `log`, `stored` and `refused` are on the disk, the fields after `stored` in memory.

    `ends` is empty while the node cannot run.
    """
    FIELDS = "me", "old", "refused", "record", "log", "stored", "seen", "held", "founded", "past", "ends"
    __slots__ = FIELDS + ("out", "without")

    def __init__(self, values, without=()):
        (self.me, self.old, self.refused, self.record, self.log, self.stored,
         self.seen, self.held, self.founded, self.past, self.ends) = values
        self.out, self.without = [], without

    def freeze(self):
        return (self.me, self.old, self.refused, self.record, self.log, self.stored,
                self.seen, self.held, self.founded, self.past, self.ends)

    def disk(self):
        """The node as it is after a stop."""
        return self.me, self.old, self.refused, self.record, self.log, self.stored, (), (), False, 0, ()

    def must_store(self):
        """Whether there is news to store, or a peer waits for it."""
        return bool(self.ends) and ((self.seen, self.held, self.founded) != self.stored[:3]
                                    or any(end and end.owes for end in self.ends))

    def own_events(self):
        starts = sum(start_event(self.me, boot) for boot in self.record if boot is not None)
        return starts + sum(held_event(self.me, write) for _, write, _ in self.log)

    # Inputs

    def start(self, boot):
        """`boot` is None where the starts of this node need no id."""
        if boot is not None:
            if "long record" in self.without:
                self.record = self.record[:1] + (None,) * (len(self.record) - 2) + self.record[1:][-1:]
            self.record += (boot,)
            self.stored = self.stored._replace(past=self.stored.past | start_event(self.me, boot))
        self.seen, self.held, self.founded, self.past = self.stored
        self.ends = (None,) * len(self.seen)

    def upgrade(self, birth):
        """The new release opens an old directory: of the starts before, it names only the last."""
        self.old = False
        self.record = (birth,) + (None,) * (len(self.record) - 2) + self.record[-1:]

    def link(self, peer, peer_is_old):
        self.ends = put(self.ends, peer, End())
        self.send(peer, Hello(newest(self.record), self.old) if self.old or peer_is_old else self.statement())

    def unlink(self, peer: int) -> None:
        self.ends = put(self.ends, peer, None)

    def hear(self, peer, message):
        match message:
            case Statement():
                self.hear_statement(peer, message)
            case News() if self.founded and not self.old:
                self.hear_news(peer, message)
            case Open():
                self.set_end(peer, got=True)
            case Hello():
                self.hear_hello(peer, message)
            case Refusal():
                self.stop()

    def store(self):
        """`identity` is durable: what waited for it may leave."""
        before, self.stored = self.stored, Identity(self.seen, self.held, self.founded, self.past)
        again = not before.founded and (self.founded or before.seen != self.seen)
        for peer, end in enumerate(self.ends):
            if end and again:
                self.send(peer, self.statement())
            if end and end.owes:
                self.set_end(peer, owes=False, sent=True)
                self.send(peer, Open())
        self.maybe_found()

    def report(self, members):
        """The leader knows that the logs of these members have reached its last entry, which is committed."""
        if "held index" not in self.without:
            self.pass_on(None, (), tuple(len(self.log) * (who in members) for who in range(len(self.held))), 0)

    # The rule

    def send(self, peer, message):
        if self.ends[peer]:
            self.out.append((peer, message))

    def set_end(self, peer, **values):
        self.ends = put(self.ends, peer, self.ends[peer]._replace(**values))

    def statement(self):
        """A founded node says all that it knows, stored or not; an unfounded one only what it has stored."""
        says = Identity(self.seen, self.held, self.founded, self.past)
        if not self.stored.founded or "statement from memory" in self.without:
            says = self.stored
        return Statement(says.founded, self.record, len(self.log), says.seen, says.held, says.past)

    def stop(self):
        self.seen, self.held, self.founded, self.past, self.ends = (), (), False, 0, ()

    def refuse_if_older(self, pairs, held, past):
        """Whether the peers know of this node what its disk lacks."""
        older = not contains(self.record, pairs) or held > len(self.log)
        if older:
            self.stop()
            self.refused = "stored refusal" not in self.without
            self.stored = self.stored._replace(past=self.stored.past | past)
        return older

    def hear_statement(self, peer, s):
        if not s.founded:
            if not self.founded:
                self.seen = put(self.seen, peer, frozenset([(0, s.record[0])]))
                self.set_end(peer, births=births(peer, s.record, s.seen))
                self.maybe_found()
            return
        # A node that is not founded knows nothing by which to check the sender.
        fits = not self.founded or self.fits(peer, s)
        if (fits or "sender first" in self.without) and self.refuse_if_older(s.seen[self.me], s.held[self.me], s.past):
            return
        if not self.founded:
            self.found()
            self.seen = put(s.seen, self.me, frozenset())
        self.set_end(peer, record=s.record)
        if not self.fits(peer, s):
            self.set_end(peer, closed=True)
            return
        new = self.merge(peer, [(who, pair) for who, pairs in enumerate(s.seen) for pair in pairs])
        current = frozenset([(0, s.record[0]), newest(s.record)])
        if current != self.seen[peer]:
            self.seen = put(self.seen, peer, current)
            if "direct news" not in self.without:
                new.add((peer, newest(s.record)))
        self.pass_on(peer, new, s.held, s.past)
        self.set_end(peer, owes=True)

    def fits(self, peer: int, s: Statement) -> bool:
        """The held index of a known start may be newer than its statement, so only a new start is held to it."""
        is_new = newest(s.record) not in self.seen[peer]
        lacks_entries = is_new and s.last < self.held[peer] and "last index" not in self.without
        return contains(s.record, self.seen[peer]) and not lacks_entries

    def hear_news(self, peer, news):
        if not self.ends[peer].is_admitted() and "admitted news" not in self.without:
            return
        mine = [pair for who, pair in news.pairs if who == self.me]
        if not self.refuse_if_older(mine, news.held[self.me], news.past):
            self.pass_on(peer, self.merge(peer, news.pairs), news.held, news.past)

    def merge(self, source, pairs):
        """Takes over what is new about third members. A linked one that lacks a pair will refuse itself."""
        new = set()
        for who, pair in pairs:
            if who in (self.me, source) or pair in self.seen[who]:
                continue
            end = self.ends[who]
            if end and end.record:
                if end.is_open() and "no excuse" in self.without:
                    continue
                if not contains(end.record, [pair]):
                    self.set_end(who, closed=True, owes=False)
                elif not end.closed or "closed record" in self.without:
                    continue
            self.seen = put(self.seen, who, self.seen[who] | {pair})
            new.add((who, pair))
        return new

    def pass_on(self, source, new, held, past):
        """News go to every linked peer, also to the member concerned, but not back."""
        held = tuple(map(max, self.held, held))
        changed = new or held != self.held
        self.held, self.past = held, self.past | past
        if changed and "passing on" not in self.without:
            for peer in range(len(self.ends)):
                if peer not in (self.me, source):
                    self.send(peer, News(frozenset(new), held, self.past))

    def maybe_found(self):
        """Every other founding member must have said exactly the ids that this node has stored."""
        mine = births(self.me, self.record, self.stored.seen)
        if self.founded or None in mine:
            return
        if "agreement" in self.without or all(
                peer == self.me or end and end.births == mine for peer, end in enumerate(self.ends)):
            self.found()

    def found(self):
        self.founded = True
        self.ends = tuple(end and end._replace(births=None) for end in self.ends)

    def hear_hello(self, peer, hello):
        """One side is of the older release, so the counters decide. Who has an id of counter 0 was upgraded before."""
        older = any(hello.pair != pair and hello.pair[0] <= pair[0] for pair in self.seen[peer] if pair[0])
        downgraded = hello.old and not self.old and any(counter == 0 for counter, _ in self.seen[peer])
        if older or downgraded:
            self.set_end(peer, closed=True)
            self.send(peer, Refusal())
        else:
            self.seen = put(self.seen, peer, frozenset([hello.pair]))
            self.set_end(peer, owes=True)
