// The chart: leaders, troubles, writes and latency on one axis of time.

const TICKS_S = [10, 15, 30, 60, 120, 300];
const TICK_WIDTH_MIN = 66;

// Room for the labels of the axes.
const MARGIN_MIN = 56;

const chart = {
  view: null,
  // What the user has chosen. 0 minutes are all that is known.
  minutes: 0,
  pointerX: null,
};

function spanOf(view) {
  const knownUs = view.now_us - Math.max(view.from_us, view.known_from_us);
  return chart.minutes * MINUTE_US || Math.max(MINUTE_US, knownUs);
}

function axisOf(view, width) {
  const longest = Math.max(...view.nodes.map((node) => node.name.length));
  const nameLength = Math.min(longest, Math.max(5, Math.floor(width / 70)));
  const [left, right] = [Math.max(MARGIN_MIN, 10 * nameLength + 10), width - 1];
  const [fromUs, toUs] = [view.now_us - spanOf(view), view.now_us];
  const share = (us) => Math.min(1, Math.max(0, (us - fromUs) / (toUs - fromUs)));
  return {
    left, right, fromUs, toUs, nameLength,
    x: (us) => left + share(us) * (right - left),
    timeAt: (x) => fromUs + ((x - left) / (right - left)) * (toUs - fromUs),
    // The node cuts what began before the time that it keeps.
    isDated: (stretch) => stretch.is_dated ?? stretch.from_us > view.from_us,
    shows: (stretch) => stretch.to_us > fromUs,
  };
}

function drawTicks(axis, bottom) {
  const isWide = (seconds) => axis.x(axis.fromUs + seconds * SECOND_US) - axis.left >= TICK_WIDTH_MIN;
  const stepUs = (TICKS_S.find(isWide) ?? TICKS_S.at(-1)) * SECOND_US;
  const ticks = [label("faint end", axis.left - 8, bottom + 18, "UTC")];
  for (let us = Math.ceil(axis.fromUs / stepUs) * stepUs; us <= axis.toUs; us += stepUs) {
    const x = axis.x(us);
    ticks.push(svg("line", "grid", { x1: x, x2: x, y1: bottom, y2: bottom + 7 }));
    if (x > axis.left + 24 && x < axis.right - 28) ticks.push(label("faint middle", x, bottom + 18, clock(us)));
  }
  return ticks;
}

function drawChart() {
  const { view, pointerX } = chart;
  if (!view) return;
  const axis = axisOf(view, $("chart").clientWidth);
  const pointerUs = pointerX > axis.left ? axis.timeAt(pointerX) : null;
  const bandTop = 24;
  const lanesTop = bandTop + BAND_HEIGHT + 10;
  const graphTop = (at) => lanesTop + view.nodes.length * LANE_STEP + 28 + at * (GRAPH_HEIGHT + 34);
  const bottom = graphTop(1) + GRAPH_HEIGHT;
  const column = (outage) =>
    svg("rect", "shade trouble", { ...extent(axis, outage), y: bandTop, height: bottom - bandTop });
  const cursor = svg("line", "cursor", { x1: pointerX, x2: pointerX, y1: bandTop, y2: bottom });
  $("chart").setAttribute("height", bottom + 28);
  fill($("chart"), [
    ...view.outages.filter((it) => it.kind === "measured" && axis.shows(it)).map(column),
    ...drawTicks(axis, bottom),
    ...drawBand(view, axis, bandTop),
    ...view.nodes.flatMap(({ name }, at) => drawLane(view, axis, name, lanesTop + at * LANE_STEP)),
    ...graphsOf(view, pointerUs).flatMap((graph, at) => drawGraph(view, axis, graphTop(at), graph)),
    ...(pointerUs === null ? [] : [cursor]),
  ]);
  for (const button of $("spans").children) {
    button.setAttribute("aria-pressed", Number(button.dataset.minutes) === chart.minutes);
  }
}

function changeChart(changes) {
  Object.assign(chart, changes);
  drawChart();
}

for (const button of $("spans").children) {
  button.addEventListener("click", () => changeChart({ minutes: Number(button.dataset.minutes) }));
}
$("chart").addEventListener("pointermove", ({ clientX }) =>
  changeChart({ pointerX: clientX - $("chart").getBoundingClientRect().left }));
$("chart").addEventListener("pointerleave", () => changeChart({ pointerX: null }));
addEventListener("resize", drawChart);
