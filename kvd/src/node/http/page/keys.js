// The browser of keys and their history. It only reads.

const PAGE_ITEMS = 50;
const PREVIEW_LETTERS = 200;
const VALUE_LETTERS = 4000;

// Longer than the node waits for a quorum, so that its reason arrives.
const READ_PATIENCE_MS = 12000;

// The first page follows the cluster, unless that would move much data.
const REFRESH_MS = 2000;
const REFRESH_BYTES_MAX = 64 * 1024;

// In JSON, keys and values are text, or `{"b64": …}` if they are not UTF-8.
const bytesOf = (data) => typeof data === "string"
  ? new TextEncoder().encode(data)
  : Uint8Array.from(atob(data.b64), (letter) => letter.charCodeAt(0));

const hex = (code) => code.toString(16).padStart(2, "0");
const inLink = (data) => Array.from(bytesOf(data), (byte) => `%${hex(byte)}`).join("");

// Spells out what cannot be seen, and what would change the direction of the text around it.
function readable(data, letters) {
  if (typeof data === "string") {
    const hidden = /(?![\n\t])[\p{Cc}\p{Bidi_Control}]/gu;
    return shorten(data, letters).replace(hidden, (letter) => `\\u{${hex(letter.codePointAt(0))}}`);
  }
  const spell = (byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : `\\x${hex(byte)}`);
  return shorten(Array.from(bytesOf(data).subarray(0, letters + 1), spell).join(""), letters);
}

const preview = (data) => readable(data, PREVIEW_LETTERS).replace(/\n/g, "\\n");

// Skips empty pages: the node ends a page when it has searched for long.
async function readPage(link) {
  try {
    const text = await read(link, READ_PATIENCE_MS, token.options);
    const answer = JSON.parse(text);
    const isEmpty = !(answer.items ?? answer.changes).length;
    return isEmpty && answer.next ? readPage(answer.next) : { answer, bytes: text.length };
  } catch (error) {
    return { error, bytes: 0 };
  }
}

// Shows one page at a time. `rowsOf` and `noteOf` turn an answer into rows and a line of text.
class Pager {
  // The links of the pages up to the one that is shown.
  #links = [];
  #next = null;
  #lastAsked = 0;
  #isBusy = false;
  #hasFailed = false;
  #bytes = 0;
  // How far the node was at the last refresh.
  #seen = null;

  constructor(id, rowsOf, noteOf) {
    Object.assign(this, { list: $(id), rowsOf, noteOf });
    [this.note, this.back, this.forward] = $(`${id}-pager`).children;
    this.back.addEventListener("click", () => this.#turnTo(this.#links.slice(0, -1)));
    this.forward.addEventListener("click", () => this.#turnTo([...this.#links, this.#next]));
  }

  open(link) {
    return this.#turnTo([link]);
  }

  // Empties the list, and ignores the answers that are under way.
  close(note) {
    this.#lastAsked++;
    [this.#links, this.#isBusy, this.#hasFailed] = [[], false, false];
    fill(this.list, []);
    say(this.note, note);
    this.note.className = "faint";
    this.back.disabled = this.forward.disabled = true;
  }

  // Reads any page again that has failed, and the first one if the node has moved on.
  refresh(seen, firstLink = this.#links[0]) {
    const isOld = seen !== this.#seen && this.#links.length === 1 && this.#bytes <= REFRESH_BYTES_MAX;
    if (this.#isBusy || !(isOld || this.#hasFailed)) return;
    this.#seen = seen;
    this.#load([firstLink, ...this.#links.slice(1)]);
  }

  async #turnTo(links) {
    await this.#load(links);
    this.list.scrollTop = 0;
  }

  async #load(links) {
    const asked = ++this.#lastAsked;
    this.#isBusy = true;
    const { answer, bytes, error } = await readPage(links.at(-1));
    if (asked !== this.#lastAsked) return;
    [this.#links, this.#next, this.#bytes, this.#isBusy] = [links, answer?.next, bytes, false];
    this.#hasFailed = !answer;
    fill(this.list, answer ? this.rowsOf(answer) : []);
    say(this.note, answer ? this.noteOf(answer, links.at(-1)) : `Not read: ${error.message}`);
    this.note.className = answer ? "faint" : "trouble";
    this.back.disabled = links.length === 1;
    this.forward.disabled = !this.#next;
  }
}

const browser = {
  prefix: "",
  // The items of the page that is shown, and the one whose history is shown.
  items: [],
  chosen: null,
  isLocal: false,
  refreshedAt: 0,
};

function keyRow({ key, value, mod_revision }) {
  const button = html("button", "",
    html("code", "", preview(key)),
    html("code", "faint", preview(value)),
    html("span", "revision", `rev ${mod_revision}`));
  button.title = readable(key, VALUE_LETTERS);
  button.setAttribute("aria-pressed", JSON.stringify(key) === JSON.stringify(browser.chosen?.key));
  return html("li", "", button);
}

function keyRows({ items }) {
  browser.items = items;
  return items.map(keyRow);
}

function listNote({ items, revision }, link) {
  const keys = items.length ? counted(items.length, "key", "keys") : "No keys";
  const caveat = link.includes("consistency=local") ? " of this node, which may be behind" : "";
  return `${keys} at revision ${revision}${caveat}`;
}

function authorLabel({ name, time }) {
  return html("span", "author faint", `${preview(name)}, `, timeOf(Date.parse(time) * 1000, Date.now() * 1000));
}

function changeRow({ revision, event, value, author }) {
  const shown = event === "delete" ? html("i", "trouble", "deleted")
    : value === "" ? html("i", "faint", "empty")
    : html("code", "", readable(value, VALUE_LETTERS));
  const by = author ? [authorLabel(author)] : [];
  return html("li", "", html("span", "revision", `rev ${revision}`), shown, ...by);
}

// A key that was not changed lately has a value, but no kept change.
function historyRows({ changes, oldest_revision }) {
  const { value, mod_revision } = browser.chosen;
  const isOld = !changes.length && mod_revision < oldest_revision;
  return (isOld ? [{ revision: mod_revision, value }] : changes).map(changeRow);
}

function historyNote({ changes, next, oldest_revision }) {
  const found = changes.length ? counted(changes.length, "change", "changes") : "No changes";
  return next || oldest_revision <= 1 ? found : `${found}; those before revision ${oldest_revision} are not kept`;
}

const keyPages = new Pager("list", keyRows, listNote);
const historyPages = new Pager("history", historyRows, historyNote);

function listLink() {
  const consistency = browser.isLocal ? "&consistency=local" : "";
  return `/get/?prefix&key=${inLink(browser.prefix)}&limit=${PAGE_ITEMS}${consistency}`;
}

// Begins anew in a prefix, or shows no keys if it is `undefined`.
function browseFrom(prefix) {
  Object.assign(browser, { prefix: prefix ?? "", items: [], chosen: null });
  $("prefix").value = typeof prefix === "string" ? prefix : "";
  say($("chosen"), "");
  historyPages.close("Choose a key to see its changes.");
  keyPages.close("");
  if (prefix !== undefined) keyPages.open(listLink());
}

// Without a quorum, what this node has is better than nothing.
function followKeys(view) {
  browser.isLocal = view.health.state === "unavailable";
  const seen = `${browser.isLocal} ${view.nodes.find((node) => node.name === view.node)?.last_applied}`;
  if (performance.now() - browser.refreshedAt < REFRESH_MS) return;
  browser.refreshedAt = performance.now();
  keyPages.refresh(seen, listLink());
  if (!browser.isLocal) historyPages.refresh(seen);
}

$("search").addEventListener("submit", (event) => {
  event.preventDefault();
  browser.prefix = $("prefix").value;
  keyPages.open(listLink());
});

$("list").addEventListener("click", ({ target }) => {
  const chosen = target.closest("button");
  if (!chosen) return;
  browser.chosen = browser.items[[...$("list").children].indexOf(chosen.parentNode)];
  for (const button of $("list").querySelectorAll("button")) {
    button.setAttribute("aria-pressed", button === chosen);
  }
  say($("chosen"), chosen.title);
  historyPages.open(`/history/?key=${inLink(browser.chosen.key)}&limit=${PAGE_ITEMS}&authors`);
});
