// The upper part of the chart: the band of leaders, and a lane with the troubles of each node.

const BAND_HEIGHT = 26;
const LANE_HEIGHT = 20;
const LANE_STEP = 25;

// An outage of half a second must be seen among fifteen minutes.
const BAR_WIDTH_MIN = 3;

// `short` stands in a bar that is too narrow for the word.
const TROUBLES = {
  crash: { tone: "trouble", word: "crashed", short: "down" },
  silent: { tone: "trouble", word: "no answer", short: "silent" },
  cut: { tone: "trouble", word: "cut off", short: "cut" },
  stop: { tone: "faint", word: "stopped", short: "off" },
  removed: { tone: "faint", word: "removed", short: "gone" },
  pause: { tone: "warning", word: "paused", short: "pause" },
  slow_disk: { tone: "warning", word: "slow disk", short: "slow" },
  no_link: { tone: "warning", word: "no link", short: "no link" },
  unrecorded: { tone: "faint unknown", word: "no records", short: "?" },
};

// Only a measured outage is red. A bounded one lies somewhere in its bar. An unseen one may be none
// at all: the node does not reach the majority.
const OUTAGES = {
  measured: { classes: "outage solid", tone: "trouble", word: "no leader" },
  bounded: { classes: "mark unknown", tone: "warning", word: "perhaps no leader" },
  unseen: { classes: "mark unknown", tone: "faint", word: "leader not known" },
};

// Where a stretch of time lies on the axis.
function extent(axis, { from_us, to_us }) {
  const width = Math.max(BAR_WIDTH_MIN, axis.x(to_us) - axis.x(from_us));
  return { x: Math.min(axis.x(from_us), axis.right - width), width };
}

// The node words the length of an outage or a trouble, of which it may know only a bound.
function lengthOf(axis, stretch) {
  const bound = axis.isDated(stretch) ? "" : "at least ";
  return stretch.length ?? bound + duration(stretch.to_us - stretch.from_us);
}

function bar(classes, axis, stretch, y, height, what) {
  const start = axis.isDated(stretch) ? `${clock(stretch.from_us)} to` : "until";
  const title = `${what}: ${start} ${clock(stretch.to_us)}, ${lengthOf(axis, stretch)}`;
  return svg("rect", classes, { ...extent(axis, stretch), y, height, rx: 2 }, svg("title", "", {}, title));
}

// The first of the texts that fits into a bar.
function inscription(classes, { x, width }, y, texts) {
  const text = texts.find((text) => textWidth(text) + 10 <= width);
  return text ? [label(classes, x + 6, y, text)] : [];
}

// Puts texts into one row, each as close to its place as the edges allow. Of two that would
// overlap, the earlier in the list stays.
function spread(axis, y, wishes) {
  const taken = [];
  return wishes.flatMap(({ classes, x, text }) => {
    const width = textWidth(text);
    const left = Math.max(0, Math.min(x, axis.right - width));
    if (taken.some((other) => left < other.right + 8 && other.left < left + width + 8)) return [];
    taken.push({ left, right: left + width });
    return [label(`${classes} middle`, left + width / 2, y, text)];
  });
}

function longestFirst(stretches) {
  return [...stretches].sort((a, b) => (b.to_us - b.from_us) - (a.to_us - a.from_us));
}

// A deposed leader may not know it yet. In the band its reign ends with the next outage or term.
function withoutOverlap(reigns, outages) {
  return reigns.map((reign) => {
    const later = reigns.filter((other) => other.term > reign.term);
    const final = outages.filter((it) => it.from_us > reign.from_us && (!it.is_over || it.to_us >= reign.to_us));
    const ends = [...later, ...final].map((other) => other.from_us);
    return { ...reign, to_us: Math.min(reign.to_us, ...ends) };
  }).filter((reign) => reign.to_us > reign.from_us);
}

function drawReign(view, axis, reign, y) {
  const { node, term } = reign;
  const texts = [`${node} leads, term ${term}`, `${node} leads`, node];
  return [
    bar(`reign solid ${toneOf(view, node)}`, axis, reign, y, BAND_HEIGHT, texts[0]),
    ...inscription("inverse strong", extent(axis, reign), y + BAND_HEIGHT / 2, texts),
  ];
}

function drawBand(view, axis, y) {
  const outages = view.outages.filter(axis.shows);
  const reigns = withoutOverlap(view.reigns, view.outages).filter(axis.shows);
  const caption = (outage) => {
    const { tone, word } = OUTAGES[outage.kind];
    const [when, lasted] = [clock(outage.from_us), `no leader for ${lengthOf(axis, outage)}`];
    const dated = outage.is_over ? `${when} ${lasted}` : `${word} since ${when}`;
    const undated = outage.kind === "unseen" ? word : lasted;
    const text = axis.isDated(outage) ? dated : undated;
    const { x, width } = extent(axis, outage);
    return { classes: `${tone} strong`, x: x + (width - textWidth(text)) / 2, text };
  };
  const drawOutage = (outage) => {
    const { classes, tone, word } = OUTAGES[outage.kind];
    return bar(`${classes} ${tone}`, axis, outage, y - 4, BAND_HEIGHT + 8, word);
  };
  return [
    label("faint end", axis.left - 8, y + BAND_HEIGHT / 2, "leader"),
    svg("rect", "track", { x: axis.left, y, width: axis.right - axis.left, height: BAND_HEIGHT }),
    ...reigns.flatMap((reign) => drawReign(view, axis, reign, y)),
    ...outages.map(drawOutage),
    ...spread(axis, y - 14, longestFirst(outages).map(caption)),
  ];
}

// One slow sync does not make a slow disk.
function troubleOf(mark) {
  if (mark.peer) return { ...TROUBLES.no_link, word: `no link to ${mark.peer}` };
  const isHiccup = mark.trouble === "slow_disk" && mark.to_us - mark.from_us < SECOND_US;
  return isHiccup ? { tone: "faint", word: "slow sync", short: "slow" } : TROUBLES[mark.trouble];
}

// The word of a trouble stands in its bar, or behind a bar that is too short. Before the bar it
// would date the trouble too early.
function markCaption(axis, mark) {
  const { tone, word, short } = troubleOf(mark);
  const { x, width } = extent(axis, mark);
  const isSince = mark.to_us >= axis.toUs && axis.isDated(mark);
  const long = isSince ? `${word} since ${clock(mark.from_us)}` : `${word}, ${lengthOf(axis, mark)}`;
  const inside = [long, word, short].find((text) => textWidth(text) + 10 <= width);
  if (inside) return [{ classes: `${tone} strong`, x: x + 4, text: inside }];
  const hasRoomAfter = x + width + textWidth(word) + 4 <= axis.right;
  return hasRoomAfter ? [{ classes: `${tone} strong halo`, x: x + width + 4, text: word }] : [];
}

function drawLane(view, axis, name, y) {
  const own = (stretch) => stretch.node === name && axis.shows(stretch);
  const [tone, middle] = [toneOf(view, name), y + LANE_HEIGHT / 2];
  const marks = view.marks.filter(own);
  const drawMark = (mark) => {
    const { tone, word } = troubleOf(mark);
    return bar(`mark ${tone}`, axis, mark, y, LANE_HEIGHT, `${name} ${word}`);
  };
  const drawLead = (reign) =>
    bar(`solid ${tone}`, axis, reign, y + LANE_HEIGHT - 6, 6, `${name} leads, term ${reign.term}`);
  return [
    label(`${tone} strong end`, axis.left - 8, middle, shortName(name, axis.nameLength)),
    svg("rect", "track", { x: axis.left, y, width: axis.right - axis.left, height: LANE_HEIGHT }),
    ...marks.map(drawMark),
    ...view.reigns.filter(own).map(drawLead),
    ...spread(axis, middle, longestFirst(marks).flatMap((mark) => markCaption(axis, mark))),
  ];
}
