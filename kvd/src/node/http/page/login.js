// Who uses the page, and which keys it may read. The node decides; this part only explains.

const WHOAMI_PATIENCE_MS = 3000;
const LOGIN_PATIENCE_MS = 45000;
const RIGHTS_SHOWN = 8;

// The last answer of /whoami as text. `null` makes the page ask again.
let knownRights = null;

function keysInWords({ kind, key, end }) {
  return {
    "all-keys": "all keys",
    prefix: `the keys under ${preview(key)}`,
    key: `the key ${preview(key)}`,
    range: `the keys from ${preview(key)} to before ${end === null ? "" : preview(end)}`,
    "from-key": `the keys from ${preview(key)} on`,
  }[kind];
}

const readRights = (rights) => rights.permissions.filter((it) => it.read);

// The prefix in which the list begins, or `undefined` if the caller may list none.
function firstPrefix(rights) {
  if (["everything", "all-keys"].includes(rights.access)) return "";
  const all = readRights(rights);
  if (all.some((it) => it.kind === "all-keys")) return "";
  return all.find((it) => it.kind === "prefix")?.key;
}

function rightsInWords(rights) {
  if (rights.kind === "anonymous") return "Auth is enabled, so keys are shown only after a login.";
  const name = preview(rights.name);
  if (rights.access === "everything") return `${name} may read all keys.`;
  const all = [...new Set(readRights(rights).map(keysInWords))];
  if (!all.length) return `${name} may read no key. An administrator can change that with kvctl role grant.`;
  const more = all.length > RIGHTS_SHOWN ? `, and ${count(all.length - RIGHTS_SHOWN)} more` : "";
  const hint = firstPrefix(rights) === undefined ? " This page lists keys only by prefix." : "";
  return `${name} may read ${all.slice(0, RIGHTS_SHOWN).join(", ")}${more}.${hint}`;
}

function showRights(rights) {
  $("account").hidden = !rights.enabled;
  $("login").hidden = Boolean(token.text);
  $("logout").hidden = !token.text;
  say($("rights"), rightsInWords(rights));
  // What was read with the former rights leaves the page.
  browseFrom(firstPrefix(rights));
}

// An answer counts only if the token is still that of its question.
async function followRights() {
  const asked = token.text;
  try {
    const text = await read("/whoami?consistency=local", WHOAMI_PATIENCE_MS, token.options);
    if (asked !== token.text || text === knownRights) return;
    knownRights = text;
    showRights(JSON.parse(text));
  } catch (error) {
    if (asked !== token.text) return;
    if (token.text && [401, 403].includes(error.status)) return useToken(null, `Logged out: ${error.message}`);
    if (knownRights === null) keyPages.close(`Not read: ${error.message}`);
  }
}

function forgetRights() {
  knownRights = null;
  browseFrom(undefined);
}

function useToken(text, note) {
  token.text = text;
  forgetRights();
  say($("login-note"), note);
  return followRights();
}

$("login").addEventListener("submit", async (event) => {
  event.preventDefault();
  const body = JSON.stringify({ user: $("user").value, password: $("password").value });
  $("password").value = "";
  say($("login-note"), "");
  try {
    const answer = await read("/login", LOGIN_PATIENCE_MS, { method: "POST", body });
    useToken(JSON.parse(answer).token, "");
  } catch (error) {
    say($("login-note"), `Not logged in: ${error.message}`);
  }
});

$("logout").addEventListener("click", () => useToken(null, ""));
