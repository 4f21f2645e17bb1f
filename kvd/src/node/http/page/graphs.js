// The lower part of the chart: writes per second, and how long they took.

const GRAPH_HEIGHT = 84;

// The node sums up the writes of each second, and says nothing of a second without any. A longer
// distance than this between two sums is such a second.
const GAP_US = 1.6 * SECOND_US;

// The sum of the last second may still be on its way.
const DELAY_US = 2.5 * SECOND_US;

// The next of 1, 2, 3, 5, 10, 20 and so on.
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * [1, 2, 3, 5, 10].find((factor) => factor * power >= value);
}

// Splits the sums into runs of one leader without a gap.
function runsOf(writes) {
  const runs = [];
  writes.forEach((sum, at) => {
    if (at === 0 || sum.node !== writes[at - 1].node || sum.at_us - writes[at - 1].at_us > GAP_US) runs.push([]);
    runs.at(-1).push(sum);
  });
  return runs;
}

// A sum stands for the second before its time, so a curve has a step for each.
function steps(axis, run, yOf) {
  const step = (sum, at) => {
    const from = at ? run[at - 1].at_us : sum.at_us - SECOND_US;
    const y = yOf(sum).toFixed(1);
    return `${axis.x(from).toFixed(1)},${y} ${axis.x(sum.at_us).toFixed(1)},${y}`;
  };
  return run.map(step).join(" ");
}

function drawRun(axis, run, yOf, bottom, { tone, hasLine }) {
  const points = steps(axis, run, yOf);
  const [left, right] = [axis.x(run[0].at_us - SECOND_US), axis.x(run.at(-1).at_us)];
  const area = svg("polygon", `shade ${tone}`, { points: `${left},${bottom} ${points} ${right},${bottom}` });
  return hasLine ? [area, svg("polyline", `curve ${tone}`, { points })] : [area];
}

// Joins the times of unknown writes that overlap. A node is named if it alone can have led.
function unknownTimes(view) {
  const joined = [];
  for (const next of [...view.unknown_writes].sort((a, b) => a.from_us - b.from_us)) {
    const last = joined.at(-1);
    if (!last || next.from_us > last.to_us) joined.push({ ...next });
    else Object.assign(last, { to_us: Math.max(last.to_us, next.to_us), node: null });
  }
  return joined;
}

function drawUnknown(axis, stretch, top) {
  const texts = [`not known: no records of ${stretch.node ?? "the leader"}`, "not known", "?"];
  return [
    bar("mark unknown faint", axis, stretch, top, GRAPH_HEIGHT, texts[0]),
    ...inscription("faint", extent(axis, stretch), top + GRAPH_HEIGHT / 2, texts),
  ];
}

// `graph.curves` name the fields of a sum that are drawn, the highest first.
function drawGraph(view, axis, top, graph) {
  const writes = view.writes.filter((sum) => sum.at_us > axis.fromUs);
  const unknown = unknownTimes(view).filter(axis.shows);
  const isIdle = !writes.length && !unknown.length;
  const most = roundUp(Math.max(graph.least, ...writes.map((sum) => sum[graph.curves[0].field])));
  const bottom = top + GRAPH_HEIGHT;
  const level = (y, text) => [
    svg("line", "grid", { x1: axis.left, x2: axis.right, y1: y, y2: y }),
    label("faint end", axis.left - 8, y, text),
  ];
  const drawCurve = ({ field, hasLine }) => runsOf(writes).flatMap((run) =>
    drawRun(axis, run, (sum) => bottom - (GRAPH_HEIGHT * sum[field]) / most, bottom, {
      tone: toneOf(view, run[0].node),
      hasLine,
    }));
  return [
    label("strong", axis.left, top - 12, graph.title),
    ...level(top, graph.unit(most)),
    ...level(bottom, "0"),
    ...unknown.flatMap((stretch) => drawUnknown(axis, stretch, top)),
    ...graph.curves.flatMap(drawCurve),
    label("faint middle", (axis.left + axis.right) / 2, top + GRAPH_HEIGHT / 2, isIdle ? "no writes" : ""),
    label("faint end", axis.right, top - 12, graph.reading),
  ];
}

// The sum of the second under the pointer, or else that of the last second.
function sumAt(view, pointerUs) {
  if (pointerUs === null) return view.writes.findLast((sum) => view.now_us - sum.at_us < DELAY_US);
  return view.writes.find((sum) => sum.at_us >= pointerUs && sum.at_us - pointerUs <= SECOND_US);
}

function graphsOf(view, pointerUs) {
  const sum = sumAt(view, pointerUs);
  const when = pointerUs === null ? "now" : `at ${clock(pointerUs)}`;
  const atUs = pointerUs ?? view.now_us - DELAY_US;
  const isUnknown = !sum && view.unknown_writes.some((it) => it.from_us <= atUs && atUs <= it.to_us);
  return [{
    title: "Writes per second",
    reading: `${isUnknown ? "not known" : count(sum?.count ?? 0)} ${when}`,
    least: 5,
    unit: (most) => (most < 10000 ? count(most) : `${most / 1000}k`),
    curves: [{ field: "count", hasLine: true }],
  }, {
    title: "Latency",
    reading: sum ? `mean ${latency(sum.mean_us)}, slowest ${latency(sum.slowest_us)}` : "",
    least: 1000,
    unit: latency,
    curves: [{ field: "slowest_us" }, { field: "mean_us", hasLine: true }],
  }];
}
