"use strict";
// Everything that is shown comes from other machines: it is set as text, never as HTML.

const STALE_AFTER_MS = 4000; // the daemon sends a snapshot about each second
const RECONNECT_MS = 1000;
const NODE_COLOURS = 5; // .n0 to .n4 in page.css

const $ = (id) => document.getElementById(id);

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children.flat().filter(Boolean));
  return element;
}

const el = (name, attributes, ...children) => fill(document.createElement(name), attributes, children);
const svg = (name, attributes, ...children) => fill(document.createElementNS("http://www.w3.org/2000/svg", name), attributes, children);

// patch gives parent these children and touches only what differs. Replacing them all would
// take away a selection, and a screen reader's position, every second.
function patch(parent, children) {
  children.forEach((next, i) => {
    const old = parent.childNodes[i];
    if (!old) parent.append(next);
    else if (old.isEqualNode(next)) return;
    else if (old.nodeName !== next.nodeName || next.nodeType === Node.TEXT_NODE) old.replaceWith(next);
    else {
      for (const name of old.getAttributeNames()) if (!next.hasAttribute(name)) old.removeAttribute(name);
      for (const { name, value } of next.attributes) old.setAttribute(name, value);
      patch(old, [...next.childNodes]);
    }
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

const setText = (id, text) => patch($(id), [new Text(text)]);

// setSection hides a section that has nothing to show.
function setSection(id, children) {
  patch($(id), children);
  $(id).closest("section").hidden = !children.length;
}

function duration(s) {
  if (s < 1) return Math.round(s * 1000) + " ms";
  if (s < 90) return (s < 10 ? s.toFixed(1) : Math.round(s)) + " s";
  if (s < 5400) return Math.round(s / 60) + " min";
  return s < 172800 ? Math.round(s / 3600) + " h" : Math.round(s / 86400) + " days";
}

const clockFormat = new Intl.DateTimeFormat(undefined, { month: "short", day: "numeric", hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23" });
const clock = (t) => clockFormat.format(new Date(t));
const localTimes = (text) => text.replace(/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ/g, (t) => (Date.parse(t) ? clock(t) : t));
const count = (n, thing) => `${n} ${thing}${n === 1 ? "" : "s"}`;
const tag = (text, health) => el("span", { class: "tag " + health }, text);
const row = (name, value, health = "") => el("li", {}, el("span", {}, name), el("span", { class: health }, value));

function card(title, [state, health], note, rows) {
  return el("article", { class: "card", "data-health": health },
    el("div", { class: "bar" }, el("h3", {}, title), tag(state, health)),
    el("p", { class: "soft" }, localTimes(note ?? "")),
    el("ul", { class: "rows" }, ...rows));
}

// verdict returns the headline and its health.
function verdict(st) {
  const health = st.warnings?.length ? "warn" : "good";
  if (st.standalone) return ["Plain VRRP, without a cluster", health];
  if (st.phase) return ["Not in the cluster yet", "warn"];
  const groups = st.groups.filter((g) => g.addresses?.length);
  const what = (some) => (groups.length === 1 ? "the addresses" : count(some.length, "group"));
  const unowned = groups.filter((g) => !g.owner && !g.owner_unknown);
  if (!groups.length) return ["No virtual address yet", "warn"];
  if (unowned.length) return ["No owner for " + what(unowned), "bad"];
  if (groups.some((g) => !g.owner)) return ["This node cannot tell which node is the owner", "bad"];
  const owners = [...new Set(groups.map((g) => g.owner))];
  const who = owners.length === 1 ? owners[0] + " owns " : owners.length + " nodes own ";
  return [who + what(groups), st.groups.some((g) => g.troubles?.length) ? "bad" : health];
}

function clusterText({ standalone, phase, cluster }) {
  if (standalone || phase) return phase ?? "";
  return [
    cluster.reachable ? `${cluster.reachable} of ${cluster.voters} voters answer` : count(cluster.voters, "voter"),
    cluster.leader ? cluster.leader + " leads" : "no leader",
    "heartbeat timeout " + duration(cluster.heartbeat_timeout_seconds),
  ].join(" · ");
}

const addressRow = (a) =>
  row(el("code", {}, a.prefix), a.problem ?? (a.state === "present" ? "up here on " + a.link : "not on this node"), a.problem ? "bad" : "soft");

// leaseGauge draws what the daemon has measured. It does not count down by itself: a late event
// would look like a lease that has run out.
function leaseGauge(left) {
  const share = Math.min(left / latest.status.cluster.heartbeat_timeout_seconds, 1);
  return [
    svg("svg", { "aria-hidden": "true" }, svg("rect", { width: 100 * share + "%", height: "100%" })),
    el("span", {}, duration(left) + " left"),
  ];
}

function groupCard(g, st) {
  const several = st.groups.length > 1;
  const state = g.owner ? ["owner " + g.owner, "good"] : [g.owner_unknown ? "owner not known" : "no owner", "bad"];
  const holder = g.owner || (g.owner_unknown ? "an unknown node" : "nobody");
  const lease = g.state === "owner" ? el("span", { class: "lease", id: "lease-" + g.name }, leaseGauge(g.lease_remaining_seconds)) : "held by " + holder;
  return card(several || g.name !== "default" ? g.name : "All addresses", state, g.why, [
    row("Lease, term " + g.term, lease, "soft"),
    (g.addresses ?? []).map(addressRow),
    several && (g.nodes ?? []).map((n) => (n.eligible ? row("Priority of " + n.name, n.arithmetic ?? String(n.priority)) : row(n.name, n.why, "warn"))),
  ]);
}

function routerCard(v) {
  return card(v.instance, ["VRRP " + v.state, { master: "good", fault: "bad" }[v.state] ?? "soft"], v.why, [
    row("Priority", String(v.priority)),
    (v.addresses ?? []).map(addressRow),
    v.mode === "only" && (v.check?.terms ?? []).map(checkRow),
  ]);
}

function checkRow(t) {
  const name = `${t.kind} ${t.name}`;
  if (!t.known) return row(name, "no result yet", "warn");
  // A weight on a file has its direction in ok already; elsewhere reverse turns it round.
  const reversed = Boolean(t.reverse) && !(t.kind === "file" && t.weight);
  return row(name, t.detail ?? (t.ok ? "ok" : "failing"), t.ok === reversed ? "bad" : "good");
}

function announcerRow(a) {
  const name = `announcer ${a.announcer} (${a.instance})`;
  if (a.error) return row(name, a.error, "bad");
  if (a.wanted) return a.here ? row(name, "delivers here", "good") : row(name, "not delivered yet", "warn");
  return a.unready ? row(name, a.unready, "warn") : row(name, "standing by", "soft");
}

function nodeState(n) {
  if (!n.alive) return ["silent", "bad"];
  if (n.owner) return ["owner", "good"];
  if (n.role === "witness") return ["witness", "soft"];
  if (n.drained) return ["drained", "warn"];
  return n.eligible ? ["standby", "soft"] : ["cannot own", "warn"];
}

function nodeCard(n, st) {
  const note = n.address + (n.name === st.node.name ? " · this node" : "");
  // The checks that a silent node reported last would pass for its present state.
  if (!n.alive) return card(n.name, nodeState(n), note, [row("Last report", n.report_age_seconds < 0 ? "none" : duration(n.report_age_seconds) + " ago")]);
  if (n.role === "witness") return card(n.name, nodeState(n), note, [row("Votes, but never owns an address")]);
  const checks = new Map((n.checks ?? []).flatMap((i) => i.terms ?? []).map((t) => [t.kind + " " + t.name, t]));
  return card(n.name, nodeState(n), note, [
    !n.eligible && row("Cannot own", n.why, "warn"),
    n.arithmetic && row("Priority", n.arithmetic),
    [...checks.values()].map(checkRow),
    (n.announcers ?? []).map(announcerRow),
  ]);
}

// lane draws the moves of one group between two times in milliseconds.
function lane(group, moves, owners, from, to) {
  const percent = (t) => (100 * (Math.max(t, from) - from)) / Math.max(to - from, 1);
  const span = (begin, end) => ({ x: percent(begin) + "%", width: Math.max(percent(end) - percent(begin), 0.01) + "%" });
  const gap = (kind, begin, end, text) => svg("rect", { class: kind, height: "100%", ...span(begin, end) }, svg("title", {}, text));
  const tenures = [], gaps = [];
  moves.forEach((m, i) => {
    const begin = Date.parse(m.at), end = moves[i + 1] ? Date.parse(moves[i + 1].at) : to;
    if (end < from) return;
    if (!m.to) {
      gaps.push(gap("gap", begin, end, m.reason));
      return;
    }
    // The inner svg clips a name that is longer than its bar.
    tenures.push(svg("svg", { y: "12%", height: "76%", ...span(begin, end) },
      svg("title", {}, `${m.to} from ${clock(begin)}`),
      svg("rect", { class: "n" + (owners.indexOf(m.to) % NODE_COLOURS), width: "100%", height: "100%" }),
      svg("text", { x: 8, y: "50%", "dominant-baseline": "central" }, m.to)));
    if (m.gap_seconds && begin >= from) {
      gaps.push(gap("maybe", begin - 1000 * m.gap_seconds, begin, "gap: " + gapText(m)));
      gaps.push(gap("gap", begin - 1000 * m.gap_least_seconds, begin, "gap: " + gapText(m)));
    }
    // Without a quorum nobody records when the last owner stopped.
    if (!moves[i + 1] && !group.owner) gaps.push(gap("maybe", begin, end, `${m.to} may have stopped owning since`));
  });
  return svg("svg", {}, tenures, gaps);
}

function gapText(m) {
  if (!m.to || (!m.from && !m.gap_seconds)) return "–";
  if (!m.gap_seconds) return "not known";
  const most = duration(m.gap_seconds), least = duration(m.gap_least_seconds);
  if (!m.gap_least_seconds) return "up to " + most;
  return least === most ? most : `${least} to ${most}`;
}

function showHistory() {
  const history = latest.history ?? [], now = Date.parse(latest.now);
  if (!history.length) return setSection("timeline", []);
  const from = Math.max(Date.parse(history[0].at), now - 1000 * Number($("range").value));
  const owned = history.filter((m) => !m.loss); // the gap of the next move covers a lost quorum
  const groups = [...latest.status.groups].sort((a, b) => a.name.localeCompare(b.name));
  const owners = [...new Set(owned.map((m) => m.to).filter(Boolean))].sort();
  setSection("timeline", [
    ...groups.flatMap((group) => [
      el("p", { class: "soft" }, groups.length > 1 && group.name),
      lane(group, owned.filter((m) => m.group === group.name), owners, from, now),
    ]),
    el("p", { class: "bar soft" }, el("span", {}, clock(from)), el("span", {}, "now")),
  ]);
  const rows = history.filter((m) => Date.parse(m.at) >= from).reverse().map((m) => el("tr", {},
    el("td", {}, clock(m.at)),
    el("td", {}, groups.length > 1 && m.group + ": ", m.loss ? "no quorum" : m.to || "nobody"),
    el("td", {}, gapText(m)),
    el("td", {}, localTimes(m.reason))));
  patch($("history"), rows.length ? rows : [el("tr", {}, el("td", { colspan: 4 }, "No moves in this period."))]);
}

function showVerdict([text, health], live) {
  setText("verdict", text);
  $("verdict").className = health;
  document.title = text + " · raftvip";
  document.body.classList.toggle("stale", !live);
  patch($("live"), [live ? tag("live", "soft") : tag("reconnecting", "bad")]);
}

let latest; // the newest snapshot

function show() {
  const st = latest.status;
  showVerdict(verdict(st), true);
  setText("viewpoint", `as ${st.node.name} sees it`);
  setText("cluster", clusterText(st));
  setText("about", `raftvip ${st.program} · guard ${st.guard.kind}`);
  setSection("warnings", (st.warnings ?? []).map((w) => el("li", {}, localTimes(w))));
  setSection("groups", [...(st.groups ?? []).map((g) => groupCard(g, st)), ...(st.vrrp ?? []).map(routerCard)]);
  setSection("nodes", (st.nodes ?? []).map((n) => nodeCard(n, st)));
  showHistory();
}

function showLeases(leases) {
  if (matchMedia("(prefers-reduced-motion: reduce)").matches) return;
  for (const [group, left] of Object.entries(leases)) {
    const gauge = $("lease-" + group);
    if (gauge) patch(gauge, leaseGauge(left));
  }
}

// connect follows the daemon. A frozen or powered-off node closes no connection, so silence
// counts as a failure too: the page must not go on naming an owner that may be long gone.
function connect() {
  const events = new EventSource("events");
  let silence = setTimeout(lost, STALE_AFTER_MS);
  function lost() {
    clearTimeout(silence);
    events.close();
    showVerdict([`No answer from ${latest?.status.node.name ?? "this node"}`, "bad"], false);
    if (latest) setText("cluster", `This page is out of date: it shows the state at ${clock(latest.now)}. Open it on another node.`);
    setTimeout(connect, RECONNECT_MS);
  }
  events.onerror = lost;
  events.onmessage = (e) => {
    clearTimeout(silence);
    silence = setTimeout(lost, STALE_AFTER_MS);
    latest = JSON.parse(e.data);
    show();
  };
  events.addEventListener("leases", (e) => showLeases(JSON.parse(e.data)));
}

$("range").onchange = showHistory;
connect();
