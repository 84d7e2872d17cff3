"use strict";
// Everything that is shown comes from other machines: it is set as text, never as HTML.

const STALE_AFTER_MS = 4000; // the daemon sends a snapshot about each second
const RECONNECT_MS = 1000;
const LONG_GAP_MS = 1000; // a shorter gap gets no label
const HEALTH = { healthy: "good", degraded: "warn", unknown: "bad", outage: "bad" };

const $ = (id) => document.getElementById(id);

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children.flat().filter(Boolean));
  return element;
}

const el = (name, attributes, ...children) => fill(document.createElement(name), attributes, children);
const svg = (name, attributes, ...children) => fill(document.createElementNS("http://www.w3.org/2000/svg", name), attributes, children);

// patch gives parent these children and touches only what differs. Replacing them all would
// take away a selection, and a screen reader's position, every second. Details that the reader has opened stay open.
function patch(parent, children) {
  children.forEach((next, i) => {
    const old = parent.childNodes[i];
    if (!old) parent.append(next);
    else if (old.isEqualNode(next)) return;
    else if (old.nodeName !== next.nodeName || next.nodeType === Node.TEXT_NODE) old.replaceWith(next);
    else {
      for (const name of old.getAttributeNames()) if (!next.hasAttribute(name) && name !== "open") old.removeAttribute(name);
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

function clusterText({ standalone, phase, cluster }) {
  if (standalone || phase) return standalone ? "Plain VRRP, without a cluster" : "";
  return cluster.reachable ? `${cluster.reachable} of ${cluster.voters} nodes answer` : count(cluster.voters, "node");
}

// promiseText states the tie-breaker's promise only while the pair could keep it.
function promiseText({ tiebreak, health }) {
  if (tiebreak.away) return `${tiebreak.away.name} is missing, so the pair survives no further loss`;
  if (health.state === "healthy") return tiebreak.promise;
  return tiebreak.ready ? "ready" : "not ready";
}

function showTiebreak(st) {
  const t = st.tiebreak;
  document.getElementById("tiebreak").hidden = !t;
  if (t) setText("tiebreak", `Tie-breaker ${t.setting}: ${promiseText(st)}`);
}

// inOutage reports whether an outage concerns an address. A problem names its address, or else its groups, or concerns all.
function inOutage(a, group) {
  const concerns = (p) => (p.address ? p.address === a.prefix?.split("/")[0] : !p.groups || p.groups.includes(group));
  return (latest.status.problems ?? []).some((p) => p.severity === "outage" && concerns(p));
}

// addressCard leads with the addresses. server says who answers for an address, and how well.
function addressCard(addresses, server, note, rows, group) {
  const addressRow = (a) => {
    const [text, health] = a.problem ? [a.problem, "bad"] : server(a);
    return row(el("code", {}, a.prefix ?? a.instance), ...(health !== "bad" && inOutage(a, group) ? ["outage " + text, "bad"] : [text, health]));
  };
  return el("article", { class: "card" },
    el("ul", { class: "rows addresses" }, addresses?.map(addressRow) ?? row("No virtual address")),
    el("p", { class: "soft" }, localTimes(note)),
    el("ul", { class: "rows" }, ...rows));
}

function otherMaster(instance, st) {
  const master = st.vrrp?.find((v) => v.instance === instance && !v.up)?.master;
  return master && ["on the VRRP master " + (master.node ?? master.address), ""];
}

function groupCard(g, st) {
  const several = st.groups.length > 1;
  const server = (a) => otherMaster(a.instance, st) ??
    (g.owner ? [(a.prefix ? "on " : "master ") + g.owner + (a.state === "present" ? ", interface " + a.link : ""), ""] : [g.owner_unknown ? "no owner known" : a.prefix ? "not served" : "no master", "bad"]);
  const why = g.takeover ? `Last move: ${clock(g.takeover.at)}. Cause of that move: ${g.takeover.cause}` : g.why.replace(/^at /, "At ");
  const subjects = g.addressless?.map((instance) => ({ instance })) ?? g.addresses;
  return addressCard(subjects, server, (several ? `Group ${g.name} · ` : "") + why, [
    several && (g.nodes ?? []).map((n) => (n.eligible ? row("Priority of " + n.name, n.arithmetic ?? String(n.priority)) : n.unselected ? row(n.name, "not selected", "soft") : row(n.name, n.why, "warn"))),
  ], g.name);
}

function routerCard(v, st) {
  const priority = row("Priority", String(v.priority));
  if (v.mode !== "only") return card(v.instance, ["VRRP " + v.state, v.state === "fault" ? "bad" : "soft"], v.why, [priority]);
  const server = (a) => otherMaster(v.instance, st) ?? (a.state === "present" ? [`on ${st.node.name}, interface ${a.link}`, ""] : ["not on this node", "warn"]);
  return addressCard(v.addresses, server, [v.instance, "VRRP " + v.state, v.why].filter(Boolean).join(" · "), [priority, (v.check?.terms ?? []).map(checkRow)]);
}

function checkRow(t) {
  const name = `${t.kind} ${t.name}`;
  if (!t.known) return row(name, "no result yet", "warn");
  // A weight on a file has its direction in ok already; elsewhere reverse turns it round.
  const reversed = Boolean(t.reverse) && !(t.kind === "file" && t.weight);
  if (t.selects_owner && t.ok === reversed) return row(name, "does not select this node", "soft");
  return row(name, t.detail ?? (t.ok ? "ok" : "failing"), t.ok === reversed ? "bad" : "good");
}

const DOWN = { hung: "hangs", restarted: "restarting", shutdown: "down with its machine", absent: "not installed" };

function serviceRow(s) {
  const url = s.name.includes("://"), name = (url ? "check " : "service ") + s.name;
  if (s.state === "down") return row(name, s.detail ?? DOWN[s.cause] ?? s.cause ?? s.error ?? "down", "bad");
  if (s.checking) return row(name, "no result yet", "warn");
  if (s.full) return row(name, "accepts no new connections", "warn");
  return row(name, url ? "passes" : s.state === "new" && !s.adopted ? "just started" : "up", "good");
}

function portRow(p) {
  const name = "port " + p.number;
  if (p.state === "open") return row(name, "answers " + p.from, "good");
  return p.state === "closed" ? row(name, `closed to ${p.from}: ${p.detail}`, "bad") : row(name, "not verified", "soft");
}

function announcerRow(a) {
  const name = `announcer ${a.announcer} (${a.instance})`;
  if (a.error) return row(name, a.error, "bad");
  if (a.wanted) return a.here ? row(name, "delivers here", "good") : row(name, "not delivered yet", "warn");
  return a.unready ? row(name, a.unready, "warn") : row(name, "standing by", "soft");
}

function connectionsRow(c) {
  const until = c.until ? ` until ${clock(Date.parse(c.until))}` : "";
  return row("Connections", `${c.draining} draining${until}, ${c.finished} finished, ${c.reset} reset, ${c.tickled} tickled`, c.draining ? "warn" : "soft");
}

// isOff also holds for the missing node of a pair, whose last report may be only a moment old.
const isOff = (n, { tiebreak }) => !n.alive || (tiebreak?.away?.name === n.name && !tiebreak.away.runs);

function nodeState(n, st) {
  if (isOff(n, st)) return n.drained ? ["drained, silent", "warn"] : ["silent", "bad"];
  const fails = n.services?.some((s) => s.state === "down") || n.ports?.some((p) => p.state === "closed");
  if (fails && !n.drained) return n.owner ? ["owner", "bad"] : ["standby", "warn"];
  if (n.owner) return ["owner", n.checks?.some((i) => i.degraded) ? "warn" : "good"];
  if (n.role === "witness") return ["witness", "soft"];
  if (n.drained) return ["drained", "warn"];
  return n.eligible || n.unselected ? ["standby", "soft"] : ["cannot own", "warn"];
}

function nodeCard(n, st) {
  const note = n.address + (n.name === st.node.name ? " · this node" : "");
  const drained = n.drained_since && row("Drained since", clock(n.drained_since));
  if (isOff(n, st)) return card(n.name, nodeState(n, st), note, [drained, row("Last report", n.report_age_seconds < 0 ? "none" : duration(n.report_age_seconds) + " ago")]);
  if (n.role === "witness") return card(n.name, nodeState(n, st), note, [row("Helps to choose the owner, but never owns an address")]);
  const checks = new Map((n.checks ?? []).flatMap((i) => i.terms ?? []).map((t) => [t.kind + " " + t.name, t]));
  return card(n.name, nodeState(n, st), note, [
    drained,
    !n.eligible && !n.unselected && !n.drained && row("Cannot own", n.why, "warn"),
    n.arithmetic && row("Priority", n.arithmetic),
    (n.services ?? []).map(serviceRow),
    (n.ports ?? []).map(portRow),
    n.connections && connectionsRow(n.connections),
    [...checks.values()].map(checkRow),
    (n.announcers ?? []).map(announcerRow),
  ]);
}

// A span is a bar of the timeline. Its times are in milliseconds.
const span = (kind, begin, end, text) => ({ kind, begin, end, text });

// spansOf turns the history of a group into the tenures of its owners and the gaps between them.
function spansOf(group, history, now) {
  const moves = history.filter((m) => m.group === group.name && !m.loss);
  const tenures = [], gaps = [];
  moves.forEach((m, i) => {
    const next = moves[i + 1], begin = Date.parse(m.at), end = next ? Date.parse(next.at) : now;
    if (!m.to) return gaps.push(span("gap", begin, end, m.reason));
    const before = (seconds) => (next?.to ? Math.max(end - 1000 * seconds, begin) : end);
    const served = before(next?.gap_seconds), silent = before(next?.gap_least_seconds);
    const tenure = { node: m.to, ...span("tenure", begin, served, `${m.to} from ${clock(begin)}`) };
    tenures.push(tenure);
    if (served < end) return gaps.push(span("maybe", served, silent, "gap: " + gapText(next)), span("gap", silent, end, "gap: " + gapText(next)));
    // Without a quorum no node records when the last owner stopped, but this daemon may have seen it.
    const endIsUnrecorded = next ? next.to : !group.owner, lastOwned = !next && Date.parse(latest.last_owned?.[group.name]);
    if (endIsUnrecorded && lastOwned) {
      const lost = latest.status.nodes.find((n) => n.name === m.to && !n.alive && n.report_age_seconds >= 0);
      tenure.end = Math.max(lastOwned, begin, lost ? now - 1000 * lost.report_age_seconds : 0);
      gaps.push(span("maybe", tenure.end, end, "no owner is known since " + clock(tenure.end)));
    } else if (endIsUnrecorded) Object.assign(tenure, { kind: "unsure", text: tenure.text + ", until an unknown time" });
  });
  for (const m of history.filter((m) => m.group === group.name && m.outage)) {
    gaps.push(span("gap", Date.parse(m.at), Date.parse(m.at) + 1000 * m.gap_seconds, m.reason));
  }
  return { tenures, gaps };
}

// An address that has not come back may have been retired, so its absence is no gap yet.
const isGap = (outage) => outage.until || !outage.removed;
const outageSpan = (o) => span("gap", Date.parse(o.from), Date.parse(o.until ?? latest.now), o.reason);

// ticksOf returns at most so many round times between from and to, with their labels.
function ticksOf(from, to, most) {
  const DAY = 86400, least = (to - from) / 1000 / most;
  const step = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200].find((s) => s >= least) ?? DAY * Math.ceil(least / DAY);
  const format = new Intl.DateTimeFormat(undefined, step >= DAY ? { month: "short", day: "numeric" } :
    { weekday: step >= 21600 ? "short" : undefined, hour: "2-digit", minute: "2-digit", second: step < 60 ? "2-digit" : undefined, hourCycle: "h23" });
  const zone = 60000 * new Date(to).getTimezoneOffset(), ms = 1000 * step, ticks = [];
  for (let at = Math.ceil((from - zone) / ms) * ms + zone; at <= to; at += ms) ticks.push({ at, label: format.format(at) });
  return ticks;
}

// timeline has a row for each owner and one for the gaps. Everything is drawn to scale. A long gap
// also gets a label, because it can be narrower than a pixel.
function timeline(groups, history, outages, from, to) {
  const labels = Math.max(Math.floor(document.body.clientWidth / 120), 2), room = (to - from) / labels / 2;
  const percent = (ms) => (100 * ms) / Math.max(to - from, 1) + "%", x = (t) => percent(Math.max(t - from, 0));
  const ticks = ticksOf(from, to - room / 2, labels);
  const label = (at, text, kind = "") => svg("text", { class: kind, x: x(at), y: "55%", "text-anchor": "middle" }, text);
  const bar = (s) => svg("rect", { class: s.kind, x: x(s.begin), width: percent(s.end - Math.max(s.begin, from)), y: "18%", height: "64%" }, svg("title", {}, s.text));
  const visible = (s) => s.end > Math.max(s.begin, from);
  const line = (name, ...content) => [el("span", {}, name), svg("svg", {}, ...content)];
  const grid = () => ticks.map(({ at }) => svg("line", { x1: x(at), x2: x(at), y2: "100%" }));
  const lane = (name, spans) => line(name, grid(), spans.filter(visible).map(bar));
  function gapLanes(gaps) {
    const length = (s) => s.end - s.begin, middle = (s) => (Math.max(s.begin, from) + s.end) / 2, named = [];
    for (const s of gaps.filter((s) => visible(s) && s.kind === "gap" && length(s) >= LONG_GAP_MS).sort((a, b) => length(b) - length(a))) {
      if (named.every((other) => Math.abs(middle(other) - middle(s)) > room)) named.push(s);
    }
    return [...lane("gaps", gaps), ...(named.length ? line("", grid(), named.map((s) => label(middle(s), duration(length(s) / 1000), "bad"))) : [])];
  }
  const several = groups.length > 1;
  const rows = groups.flatMap((group) => {
    const { tenures, gaps } = spansOf(group, history, to);
    if (!several) gaps.push(...outages);
    const veils = (own) => gaps.filter((g) => own.some((t) => t.begin < g.end && g.begin < t.end)).map((g) => ({ ...g, kind: "veil" }));
    const owners = [...new Set(tenures.filter(visible).map((t) => t.node))].sort().flatMap((node) => {
      const own = tenures.filter((t) => t.node === node);
      return lane(node, [...own, ...veils(own)]);
    });
    return [...(several ? [el("b", {}, group.name)] : []), ...owners, ...gapLanes(gaps)];
  });
  if (several && outages.some(visible)) rows.push(el("b", {}, "Single addresses"), ...gapLanes(outages));
  return [...rows, ...line("", ticks.map((t) => label(t.at, t.label, "tick")))];
}

function gapText(m) {
  if (m.outage) return "about " + duration(m.gap_least_seconds);
  if (!m.to || (!m.from && !m.gap_seconds)) return "–";
  if (!m.gap_seconds) return "not known";
  const most = duration(m.gap_seconds), least = duration(m.gap_least_seconds);
  if (!m.gap_least_seconds) return "up to " + most;
  return least === most ? most : `${least} to ${most}`;
}

function delayText(m) {
  const sum = (m.failing_seconds ?? 0) + Math.max(m.hooks_seconds ?? 0, m.delivery_seconds ?? 0);
  return sum ? ` (+ up to ${duration(sum)})` : "";
}

// reasonCell shows the cause, and the whole reason on request.
function reasonCell({ reason, cause = reason }) {
  return cause === reason ? localTimes(reason) : el("details", {}, el("summary", {}, localTimes(cause)), localTimes(reason));
}

function showHistory() {
  const history = latest.history ?? [], now = Date.parse(latest.now);
  if (!history.length) return setSection("timeline", []);
  const from = Math.max(Date.parse(history[0].at), now - 1000 * Number($("range").value));
  const groups = [...latest.status.groups].sort((a, b) => a.name.localeCompare(b.name)), outages = latest.outages ?? [];
  setSection("timeline", timeline(groups, history, outages.filter(isGap).map(outageSpan), from, now));
  const moved = (m) => ({
    at: Date.parse(m.at), owner: (groups.length > 1 ? m.group + ": " : "") + (m.outage || m.overlap ? m.from : m.loss && !m.vrrp ? "–" : m.to || "nobody"),
    gap: gapText(m) + delayText(m), long: 1000 * m.gap_least_seconds >= LONG_GAP_MS, reason: m.reason, cause: m.cause,
  });
  const failed = (o) => {
    const { begin, end } = outageSpan(o);
    return { at: begin, owner: "–", gap: isGap(o) ? "about " + duration((end - begin) / 1000) : "–", long: isGap(o), reason: o.reason };
  };
  const rows = [...history.map(moved), ...outages.map(failed)].filter((e) => e.at >= from).sort((a, b) => a.at - b.at).reverse().map((e) => el("tr", {},
    el("td", {}, clock(e.at)), el("td", {}, e.owner), el("td", { class: e.long ? "bad" : "" }, e.gap), el("td", {}, reasonCell(e))));
  patch($("history"), rows.length ? rows : [el("tr", {}, el("td", { colspan: 4 }, "No moves in this period."))]);
}

// hint puts a command into one box with its condition. A click selects the command.
function hint({ hint: { words, lead, command } = {} }) {
  if (!words && !command) return [];
  const step = command && el("span", { class: "step" }, (words ? "" : "Hint: ") + localTimes(lead), el("code", {}, command));
  return [el("p", { class: "hint" }, words && "Hint: " + localTimes(words), step)];
}

const lineItem = (line) => el("li", {}, localTimes(line.text ?? ""), hint(line));

// showVerdict fills the banner. A line without text is a hint for the first line.
function showVerdict({ state, reason, summary = reason }, lines, live) {
  setText("state", state);
  setText("reason", localTimes(summary));
  patch($("fix"), lines.filter((l) => !l.text).flatMap(hint));
  patch($("causes"), lines.filter((l) => l.text).map(lineItem));
  $("banner").className = HEALTH[state];
  document.title = `${state}: ${summary} · raftvip`;
  document.body.classList.toggle("stale", !live);
  patch($("live"), [live ? tag("live", "soft") : tag("reconnecting", "bad")]);
}

let latest; // the newest snapshot

function show() {
  // A daemon that was downgraded under an open page sends no lines.
  const st = latest.status, lines = latest.lines ?? [];
  showVerdict(st.health, lines.filter((l) => !l.warning), true);
  setText("viewpoint", `as ${st.node.name} sees it`);
  setText("cluster", clusterText(st));
  showTiebreak(st);
  setText("about", `raftvip ${st.program} · guard ${st.guard.kind}` + (st.standalone ? "" : " · heartbeat timeout " + duration(st.cluster.heartbeat_timeout_seconds)));
  setSection("warnings", lines.filter((l) => l.warning).map(lineItem));
  setSection("groups", [...(st.groups ?? []).map((g) => groupCard(g, st)), ...(st.vrrp ?? []).map((v) => routerCard(v, st))]);
  setSection("nodes", (st.nodes ?? []).map((n) => nodeCard(n, st)));
  showHistory();
}

// connect follows the daemon. A frozen or powered-off node closes no connection, so silence
// counts as a failure too: the page must not go on naming an owner that may be long gone.
function connect() {
  const events = new EventSource("events");
  let silence = setTimeout(lost, STALE_AFTER_MS);
  function lost() {
    clearTimeout(silence);
    events.close();
    showVerdict({ state: "unknown", reason: `this page cannot tell who serves: no answer from ${latest?.status.node.name ?? "this node"}` }, [], false);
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
}

$("range").onchange = showHistory;
connect();
