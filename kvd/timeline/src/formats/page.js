"use strict";

const ZOOM_MAX = 1024;
// Browsers lose precision in taller pictures.
const HEIGHT_MAX = 1e6;
const CAPTION_HEIGHT = 13;
const LETTER_WIDTH = 5.5;

const byId = (id) => document.getElementById(id);
const picture = document.querySelector("svg.timeline");
const all = (selector) => [...picture.querySelectorAll(selector)];
const number = (element, name) => Number(element.getAttribute(name));
const yOf = (group) => parseFloat(group.getAttribute("transform").split(" ")[1]);

// The picture as it was drawn. All heights in these lists are those without zoom.
const { width, height } = picture.viewBox.baseVal;
const points = all(".at").map((group) => ({ group, y: yOf(group) }));
const spans = all(".span").map((rect) => {
  const top = number(rect, "y");
  return { rect, top, bottom: top + number(rect, "height") };
});
const axis = spans.find(({ rect }) => rect.matches(".axis"));
const axisX = number(axis.rect, "x");
const folds = all(".fold").map((fold) => {
  return { top: yOf(fold.parentNode), size: fold.getBBox().height };
});
const labels = all(".label").map((group) => ({ y: yOf(group), box: group.getBBox() }));
const events = [...document.querySelectorAll("tbody tr")].map((row) => {
  return { row, x: Number(row.dataset.x), y: Number(row.dataset.y) };
});

let zoom = 1;
let chosen = null;

function add(parent, name, attributes) {
  const element = document.createElementNS(picture.namespaceURI, name);
  for (const [key, value] of Object.entries(attributes)) {
    element.setAttribute(key, value);
  }
  return parent.appendChild(element);
}

const captions = add(picture, "g", {});
const cursor = add(picture, "circle", { id: "cursor", r: 0 });

// Where a height is with the zoom. Only time stretches: not the folds, the title or the legend.
function zoomed(y) {
  let time = Math.min(Math.max(y, axis.top), axis.bottom) - axis.top;
  for (const fold of folds) {
    if (fold.top >= y) break;
    time -= Math.min(y - fold.top, fold.size);
  }
  return y + time * (zoom - 1);
}

const pixelsPerUnit = () => picture.getBoundingClientRect().width / width;
const onScreen = (y) => picture.getBoundingClientRect().top + zoomed(y) * pixelsPerUnit();

function nearest(items, distance) {
  return items.reduce((best, item) => (distance(item) < distance(best) ? item : best), items[0]);
}

// The height that stays in place during a zoom: the chosen event, or the nearest label.
function pivot(screenY) {
  if (chosen && onScreen(chosen.y) > 0 && onScreen(chosen.y) < innerHeight) return chosen.y;
  const y = (screenY - picture.getBoundingClientRect().top) / pixelsPerUnit();
  return nearest(points, (point) => Math.abs(zoomed(point.y) - y)).y;
}

function setZoom(wanted, screenY = innerHeight / 2) {
  const fixed = pivot(screenY);
  const before = onScreen(fixed);
  zoom = Math.max(1, Math.min(wanted, ZOOM_MAX, Math.floor(HEIGHT_MAX / height)));
  for (const { group, y } of points) {
    group.setAttribute("transform", `translate(0 ${zoomed(y)})`);
  }
  for (const { rect, top, bottom } of spans) {
    rect.setAttribute("y", zoomed(top));
    rect.setAttribute("height", zoomed(bottom) - zoomed(top));
  }
  picture.setAttribute("viewBox", `0 0 ${width} ${zoomed(height)}`);
  picture.setAttribute("height", zoomed(height) * number(picture, "width") / width);
  scrollBy(0, onScreen(fixed) - before);
  showZoom();
}

function showZoom() {
  byId("zoom").value = `${zoom}\u00d7`;
  byId("smaller").disabled = zoom === 1;
  picture.classList.toggle("zoomed", zoom > 1);
  moveCursor();
  writeCaptions();
}

// Zooming makes room for the time and the words of single events.
function writeCaptions() {
  captions.replaceChildren();
  if (zoom === 1) return;
  const taken = new Set();
  const lines = (top, size) => {
    const first = Math.floor(top / 4);
    return Array.from({ length: Math.ceil(size / 4) + 1 }, (_, line) => first + line);
  };
  for (const { y, box } of labels) {
    lines(zoomed(y) + box.y, box.height).forEach((line) => taken.add(line));
  }
  for (const event of events) {
    if (folds.some(({ top, size }) => event.y > top && event.y < top + size)) continue;
    const y = zoomed(event.y);
    const needed = lines(y - CAPTION_HEIGHT / 2, CAPTION_HEIGHT - 4);
    add(captions, "circle", { class: "dot", cx: event.x, cy: y, r: 2 });
    if (needed.some((line) => taken.has(line))) continue;
    needed.forEach((line) => taken.add(line));
    writeCaption(event, y + 3.5);
  }
}

function writeCaption({ row, x }, y) {
  const [time, , words] = [...row.cells].map((cell) => cell.textContent);
  const isLeft = x > width * 0.62;
  const beside = { x: isLeft ? x - 6 : x + 6, "text-anchor": isLeft ? "end" : "start" };
  const letters = Math.floor((isLeft ? x - axisX - 12 : width - x - 8) / LETTER_WIDTH);
  const fitting = words.length > letters ? `${words.slice(0, letters - 1)}\u2026` : words;
  add(captions, "text", { class: "halo", y, ...beside }).textContent = fitting;
  add(captions, "text", { class: "time", x: axisX - 5.5, y }).textContent = time;
}

function moveCursor() {
  cursor.setAttribute("r", chosen ? 6 : 0);
  cursor.setAttribute("cx", chosen ? chosen.x : 0);
  cursor.setAttribute("cy", chosen ? zoomed(chosen.y) : 0);
}

function choose(event) {
  chosen?.row.classList.remove("chosen");
  chosen = event;
  moveCursor();
  byId("details").hidden = !event;
  if (!event) return;
  event.row.classList.add("chosen");
  const summary = [...event.row.cells].map((cell) => cell.textContent).join("  ");
  byId("details").textContent = `${summary}\n${event.row.dataset.record}`;
}

function chooseInPicture(click) {
  const frame = picture.getBoundingClientRect();
  const unit = pixelsPerUnit();
  const [x, y] = [(click.clientX - frame.left) / unit, (click.clientY - frame.top) / unit];
  choose(nearest(events, (event) => Math.hypot(event.x - x, zoomed(event.y) - y)));
  const list = byId("events");
  list.scrollTop = (chosen?.row.offsetTop ?? 0) - list.clientHeight / 2;
}

function chooseInList({ target }) {
  choose(events.find(({ row }) => row.contains(target)));
  if (chosen && (onScreen(chosen.y) < 100 || onScreen(chosen.y) > innerHeight - 100)) {
    scrollBy(0, onScreen(chosen.y) - innerHeight / 2);
  }
}

function filter() {
  const words = byId("filter").value.toLowerCase();
  for (const { row } of events) {
    row.hidden = !row.textContent.toLowerCase().includes(words);
  }
}

// The names of the lanes stay in sight when their place in the picture has scrolled away.
function addRuler() {
  const names = byId("names");
  const box = names.getBBox();
  const ruler = Object.assign(document.createElement("div"), { id: "ruler", hidden: true });
  const viewBox = `0 ${box.y - 3} ${width} ${box.height + 6}`;
  add(ruler, "svg", { class: "timeline", viewBox }).append(...names.cloneNode(true).children);
  picture.before(ruler);
  addEventListener("scroll", () => {
    ruler.hidden = names.getBoundingClientRect().top > document.querySelector("header").offsetHeight;
  });
}

// The page opens at the incident of the title, if that would be out of sight.
function showIncident() {
  const y = Number(document.querySelector("figure").dataset.incident ?? 0);
  if (onScreen(y) < innerHeight - 100) return;
  scrollBy(0, onScreen(y) - innerHeight / 3);
  byId("events").scrollTop = events.find((event) => event.y >= y && !event.row.hidden)?.row.offsetTop ?? 0;
}

byId("smaller").addEventListener("click", () => setZoom(Math.ceil(zoom / 2)));
byId("larger").addEventListener("click", () => setZoom(zoom * 2));
byId("filter").addEventListener("input", filter);
picture.addEventListener("click", chooseInPicture);
picture.addEventListener("dblclick", (click) => setZoom(zoom * 4, click.clientY));
byId("events").addEventListener("click", chooseInList);
addEventListener("keydown", (press) => {
  if (press.key === "Escape") choose(null);
  if (press.key === "Enter" && press.target.matches("tr")) chooseInList(press);
});

// A link can name what to look for: timeline.html#vote
byId("filter").value = new URLSearchParams(`words=${location.hash.slice(1)}`).get("words");
filter();
addRuler();
showZoom();
showIncident();
