// The nodes: a map of their links, and the facts of each.

const MAP_WIDTH = 330;
const MAP_RADIUS = 108;
const LAG_WARNING = 10000;

const leads = (node) => node.reachable && node.role === "leader";
const roleOf = (node) => (node.reachable ? node.role : node.silent ? "no answer" : "no report");

// What is wrong with a node that answers, in a word.
const flawOf = (node) => (node.problem ? "not well" : node.storage.slow ? "slow disk" : "");

// Places the nodes on a circle, the first one at the top.
function placeNodes(nodes) {
  const radius = nodes.length > 1 ? MAP_RADIUS : 0;
  return nodes.map((node, at) => {
    const angle = (2 * Math.PI * at) / nodes.length;
    return { node, x: radius * 1.15 * Math.sin(angle), y: -radius * Math.cos(angle) };
  });
}

// A text on top of a line.
function tag(classes, x, y, text) {
  const width = textWidth(text) + 10;
  const ground = svg("rect", "ground", { x: x - width / 2, y: y - 9, width, height: 18, rx: 9 });
  return [ground, label(`middle ${classes}`, x, y, text)];
}

// Draws nothing if neither end tells its links: it is silent.
function drawLink(view, one, other) {
  const ends = [one.node, other.node];
  const told = ends.flatMap(({ round_trips_us }, at) =>
    (round_trips_us ? [round_trips_us[ends[1 - at].name]] : []));
  if (!told.length) return [];
  const line = { x1: one.x, y1: one.y, x2: other.x, y2: other.y };
  const [x, y] = [(one.x + other.x) / 2, (one.y + other.y) / 2];
  if (!told.every(Number.isFinite) || ends.some((node) => node.silent)) {
    return [svg("line", "link lost trouble", line), ...tag("strong trouble", x, y, "✕")];
  }
  const leader = ends.find(leads);
  const drawn = svg("line", leader ? `link leads ${toneOf(view, leader.name)}` : "link", line);
  const hasRoom = leader || view.nodes.length <= 3;
  return hasRoom ? [drawn, ...tag("faint", x, y, latency(Math.min(...told)))] : [drawn];
}

function drawNode(view, { node, x, y }, radius) {
  const tone = node.silent ? "trouble" : toneOf(view, node.name);
  const kind = leads(node) ? "leads" : node.reachable ? "" : "lost";
  const name = shortName(node.name, 5);
  const captionY = y + (y < 0 ? -1 : 1) * (radius + 13);
  return svg("g", tone, {},
    svg("title", "", {}, node.name),
    svg("circle", `disc ${kind}`, { cx: x, cy: y, r: radius }),
    label(`middle strong ${name.length < 4 ? "initials" : ""} ${leads(node) ? "inverse" : ""}`, x, y, name),
    node.reachable && flawOf(node)
      ? label("middle halo strong warning", x, captionY, flawOf(node))
      : label(`middle halo ${kind && "strong"}`, x, captionY, roleOf(node)));
}

function drawMap(view) {
  const places = placeNodes(view.nodes);
  const radius = places.length > 7 ? 20 : 28;
  const top = Math.min(...places.map(({ y }) => y)) - radius - 24;
  const bottom = Math.max(...places.map(({ y }) => y)) + radius + 24;
  $("map").setAttribute("viewBox", `${-MAP_WIDTH / 2} ${top} ${MAP_WIDTH} ${bottom - top}`);
  const links = places.flatMap((one, at) =>
    places.slice(at + 1).flatMap((other) => drawLink(view, one, other)));
  fill($("map"), [...links, ...places.map((place) => drawNode(view, place, radius))]);
}

function factsOf(node, commit) {
  if (!node.reachable) return [html("p", node.silent ? "trouble" : "faint", node.error)];
  const { storage } = node;
  const fact = (name, text, isWarning) => [html("dt", "faint", name), html("dd", isWarning ? "warning" : "", text)];
  const lag = commit - node.last_applied;
  const applied = `entry ${count(node.last_applied)}${lag > 0 ? `, ${count(lag)} behind` : ""}`;
  return [
    ...(node.problem ? [html("p", "trouble", node.problem)] : []),
    html("dl", "",
      ...fact("state", `term ${node.term}, ${applied}`, lag > LAG_WARNING),
      ...fact("syncs", `${latency(storage.sync_p50_us)}, 99 % within ${latency(storage.sync_p99_us)}`, storage.slow),
      ...fact("disk", `log ${size(storage.log_bytes)}, ${size(storage.disk_free_bytes)} free`),
      ...fact("kvd", `${node.version}, up ${duration(Math.max(1, node.uptime_s) * SECOND_US)}`)),
  ];
}

// A long DNS name breaks before its dots.
function breakable(address) {
  return address.split(/(?=\.)/).flatMap((part) => [part, html("wbr", "")]);
}

function showNodes(view) {
  const commit = Math.max(...view.nodes.map((node) => node.commit_index));
  const member = (node) => html("li", "",
    html("p", "",
      html("span", `name ${toneOf(view, node.name)}`, node.name),
      html("b", node.silent ? "trouble" : "", roleOf(node)),
      html("span", "address faint", ...breakable(node.address))),
    ...factsOf(node, commit));
  const warning = (text) => html("li", "warning", text);
  drawMap(view);
  fill($("members"), [...view.nodes.map(member), ...view.warnings.map(warning)]);
}
