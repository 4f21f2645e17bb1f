// Makes elements and words. Texts of nodes and users only ever become text, never markup.

const SECOND_US = 1e6;
const MINUTE_US = 60 * SECOND_US;
const NODE_TONES = 5;

const $ = (id) => document.getElementById(id);

function html(tag, classes, ...children) {
  const element = document.createElement(tag);
  if (classes) element.className = classes;
  element.append(...children);
  return element;
}

function svg(tag, classes, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries({ class: classes, ...attributes })) {
    element.setAttribute(name, value);
  }
  element.append(...children);
  return element;
}

const label = (classes, x, y, text) => svg("text", classes, { x, y }, text);

// An estimate for the font of the drawings, on the wide side.
const textWidth = (text) => 7.4 * text.length;

// Replaces only the children that differ, so that a selection and the focus survive an update.
function fill(parent, children) {
  children.forEach((child, at) => {
    const old = parent.childNodes[at];
    if (!old) parent.append(child);
    else if (!old.isEqualNode(child)) old.replaceWith(child);
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

const say = (element, text) => fill(element, [document.createTextNode(text)]);

// The class that gives a node its colour.
function toneOf(view, name) {
  const place = view.nodes.findIndex((node) => node.name === name);
  return place < 0 ? "faint" : `node-${place % NODE_TONES}`;
}

const count = (number) => Math.round(number).toLocaleString("en");
const counted = (number, one, many) => `${count(number)} ${number === 1 ? one : many}`;
const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

// Keeps each number on the line of its unit.
const unbroken = (text) => text.replace(/(\d) (ms|s|min|h)\b/g, "$1\u00a0$2");

function shorten(text, length) {
  const letters = [...text.slice(0, 2 * length + 2)];
  return letters.length > length ? `${letters.slice(0, length - 1).join("")}…` : text;
}

// Names of nodes mostly differ at their end.
const shortName = (name, length) => (name.length > length ? `…${name.slice(1 - length)}` : name);

function size(bytes) {
  const units = ["bytes", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  for (; bytes >= 1024 && unit < units.length - 1; unit++) bytes /= 1024;
  return `${bytes.toFixed(unit && bytes < 100 ? 1 : 0)} ${units[unit]}`;
}

// Rounds as the node does in its sentences, so that both state the same length.
function duration(us) {
  const ms = Math.ceil(us / 1000);
  const seconds = Math.floor(ms / 1000);
  const [days, hours, minutes] = [86400, 3600, 60].map((unit) => Math.floor(seconds / unit));
  if (days) return `${days} d ${hours % 24} h`;
  if (hours) return `${hours} h ${minutes % 60} min`;
  if (minutes) return `${minutes} min ${seconds % 60} s`;
  return seconds ? `${Math.floor(ms / 100) / 10} s` : `${ms} ms`;
}

const latency = (us) => (us < 10000 ? `${Number((us / 1000).toPrecision(2))} ms` : duration(us));

// Times are in UTC, like those in the sentences of the node and of kvctl.
const stamp = (us) => new Date(us / 1000).toISOString();
const clock = (us) => stamp(us).slice(11, 19);

function timeOf(us, nowUs) {
  const day = stamp(us).slice(0, 10);
  const isToday = day === stamp(nowUs).slice(0, 10);
  const time = html("time", "", isToday ? clock(us) : `${day.slice(5)} ${clock(us)}`);
  time.title = stamp(us);
  return time;
}

// Returns the text of an answer. Links of the node are taken relative to the page, which a proxy
// may serve under any path.
async function read(link, patienceMs, more = {}) {
  const options = { cache: "no-store", signal: AbortSignal.timeout(patienceMs), ...more };
  const answer = await fetch(`.${link}`, options);
  const text = await answer.text();
  if (!answer.ok) throw Object.assign(new Error(text.trim()), { status: answer.status });
  return text;
}

// The token of a login. Only this page has it, so a reload logs out.
const token = {
  text: null,
  // The options of a request that needs it.
  get options() {
    return this.text ? { headers: { Authorization: `Bearer ${this.text}` } } : {};
  },
};
