// Reads a watch with two unchanged implementations of EventSource, and prints what each receives:
// one line of JSON for each event. It ends when its standard input is closed.
//
// node event_source.mjs NPM_PREFIX PROFILE_DIR ORIGIN PATH

import { spawn } from "node:child_process";
import { createRequire } from "node:module";

const [prefix, profile, origin, path] = process.argv.slice(2);

// This function runs in both readers.
function listen(Source, url, report) {
  const source = new Source(url);
  for (const name of ["message", "position", "end", "gone"]) {
    source.addEventListener(name, ({ data }) => report(JSON.stringify({ name, data })));
  }
  source.onerror = () => {
    if (source.readyState === Source.CLOSED) report(JSON.stringify({ name: "closed" }));
  };
}

const print = (reader, event) => console.log(JSON.stringify({ reader, ...JSON.parse(event) }));

const { EventSource } = createRequire(`${prefix}/`)("eventsource");
listen(EventSource, origin + path, (event) => print("npm", event));

// Chromium takes commands of the DevTools protocol on descriptor 3, and answers on descriptor 4.
const flags = [
  "--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync",
  "--disable-background-networking", "--disable-component-update", "--remote-debugging-pipe",
  `--user-data-dir=${profile}`,
  // Chromium does not start as root with its sandbox.
  ...(process.getuid() === 0 ? ["--no-sandbox"] : []),
];
const browser = spawn("chromium", flags, { stdio: ["ignore", "ignore", "ignore", "pipe", "pipe"] });
browser.on("exit", () => process.exit());
process.stdin.on("end", () => browser.kill()).resume();

// What to do with each answer, by its id, and with each notification, by its method.
const handlers = new Map([["Runtime.bindingCalled", ({ payload }) => print("chromium", payload)]]);
let unread = "";
browser.stdio[4].setEncoding("utf8").on("data", (text) => {
  const messages = (unread + text).split("\0");
  unread = messages.pop();
  for (const { id, method, result, params, error } of messages.map((it) => JSON.parse(it))) {
    if (error) throw new Error(error.message);
    handlers.get(id ?? method)?.(result ?? params);
  }
});

let last = 0;
function call(method, params, sessionId) {
  const id = ++last;
  browser.stdio[3].write(`${JSON.stringify({ id, method, params, sessionId })}\0`);
  return new Promise((resolve) => handlers.set(id, resolve));
}

// A node refuses pages of other origins, so the script runs in one of its own.
const { targetId } = await call("Target.createTarget", { url: "about:blank" });
const { sessionId } = await call("Target.attachToTarget", { targetId, flatten: true });
await call("Page.enable", {}, sessionId);
const loaded = new Promise((resolve) => handlers.set("Page.loadEventFired", resolve));
await call("Page.navigate", { url: `${origin}/livez` }, sessionId);
await loaded;
await call("Runtime.addBinding", { name: "report" }, sessionId);
const expression = `(${listen})(EventSource, ${JSON.stringify(path)}, report)`;
await call("Runtime.evaluate", { expression }, sessionId);
