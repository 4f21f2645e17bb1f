// Asks the node once a second, and shows what it says. The page keeps only the last answer.

const PAUSE_MS = 1000;
const HIDDEN_PAUSE_MS = 5000;

// The node waits half a second for the others. After this time it counts as silent itself.
const PATIENCE_MS = 3000;

const TROUBLE_EVENTS = ["link_down", "transfer_aborted", "truncated"];
const WARNING_EVENTS = ["slow_sync", "slow_disk", "stopping", "paused", "leader_unheard", "majority_unheard"];

// The last answer, and when it came.
let heard = null;

function showState(state, verdict, summary, reasons) {
  const name = heard?.view.name ?? "kvd";
  document.title = `${name}: ${verdict}`;
  $("state").dataset.state = state;
  say($("verdict"), capital(verdict));
  say($("summary"), summary);
  fill($("reasons"), reasons.map((reason) => html("li", "", reason)));
}

function toneOfEvent({ event, to, why, leader }) {
  if (event === "role" && to === "leader") return "well";
  if (TROUBLE_EVENTS.includes(event) || why === "quorum_lost") return "trouble";
  const lacksLeader = why === "election_timeout" || (event === "leader" && !leader);
  return WARNING_EVENTS.includes(event) || lacksLeader ? "warning" : "";
}

function showWords(view) {
  const answer = (topic, text) => html("li", "", html("span", "topic", topic), html("span", "", unbroken(text)));
  const note = (text) => html("li", "faint", text);
  const event = (event) => html("li", "",
    timeOf(event.at_us, view.now_us),
    html("span", `name ${toneOf(view, event.node)}`, event.node),
    html("span", "",
      html("span", toneOfEvent(event), event.text),
      html("span", "faint", event.since_us ? `, repeatedly since ${clock(event.since_us)}` : "")));
  say($("headline"), unbroken(view.headline));
  fill($("answers"), [
    answer("now", view.present),
    ...(view.why.slow ? [answer("writes", view.why.slow)] : []),
    ...view.why.leader.map((text) => answer("leader", text)),
    ...view.notes.map(note),
  ]);
  fill($("events"), view.events.map(event));
}

function show(view) {
  const { state, summary, reasons } = view.health;
  showState(state, state, capital(summary), reasons.filter((reason) => !summary.includes(reason)));
  say($("name"), view.name);
  say($("source"), `seen from ${view.node} at ${clock(view.now_us)} UTC`);
  showNodes(view);
  changeChart({ view });
  showWords(view);
  followKeys(view);
  followRights();
}

function showSilence(error) {
  const cause = { TimeoutError: "It did not answer in time.", TypeError: "It cannot be reached." };
  const summary = heard
    ? `${heard.view.node} has not answered since ${clock(heard.view.now_us)}. The state of the cluster is unknown.`
    : "The node does not answer. The state of the cluster is unknown.";
  const below = heard ? ["Below is what it said last. The page of another node may know more."] : [];
  showState("silent", "no answer", summary, [cause[error.name] ?? error.message, ...below]);
}

async function ask() {
  try {
    const view = JSON.parse(await read("/page.json", PATIENCE_MS));
    // The answers of another release may need its own page.
    if (heard && view.version !== heard.view.version) return location.reload();
    heard = { view, at: Date.now() };
  } catch (error) {
    // The certificate was revoked.
    if (error.status === 403) forgetRights();
    return showSilence(error);
  }
  show(heard.view);
}

// Ends the pause between two questions.
let wake = () => {};

async function follow() {
  try {
    await ask();
  } finally {
    new Promise((resolve) => {
      wake = resolve;
      setTimeout(resolve, document.hidden ? HIDDEN_PAUSE_MS : PAUSE_MS);
    }).then(follow);
  }
}

// Browsers slow down or freeze hidden pages, so what such a page shows may be hours old.
document.addEventListener("visibilitychange", () => {
  if (document.hidden) return;
  if (heard && Date.now() - heard.at > HIDDEN_PAUSE_MS + PATIENCE_MS) {
    showState("waiting", "waiting", "Asking the node.", []);
  }
  wake();
});

follow();
