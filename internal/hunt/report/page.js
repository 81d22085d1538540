"use strict";
// This script adds stepping through the run. The essential parts of the page work without it.
(() => {
  const get = (id) => document.getElementById(id);
  const data = JSON.parse(get("data").textContent);
  const events = data.events.map(([step, at, who, kind, text, peer = -1, sent = -1], i) =>
    ({ i, step, at, who, kind: data.kinds[kind], text, peer, sent }));
  for (const e of events) if (e.text === 0) e.text = events[e.sent].text;
  for (const e of events) if (e.sent >= 0 && e.kind !== "release") events[e.sent].arrived = e.i;

  const groups = {
    messages: ["send", "held", "release", "lost", "deliver", "unheard", "damaged"],
    replicas: ["role", "start", "down", "pause", "members", "told", "ask", "answered", "settings"],
    clients: ["call", "attempt", "request", "answer", "return", "give-up", "cut"],
    disks: ["submit", "durable", "task"],
  };
  const groupOf = (kind) => Object.keys(groups).find((g) => groups[g].includes(kind)) || "faults";
  const turns = ["start", "down", "pause", "fault", "fault-end", "phase", "failure"];
  const isTurn = (e) => turns.includes(e.kind) || e.kind === "role" && e.text.includes("role=leader");
  const leaves = (e) => ["send", "held", "lost"].includes(e.kind);
  const name = (r) => "r" + (r + 1);
  const seconds = (micros) => (micros / 1e6).toFixed(6);

  // lineOf returns the text of an event in the list.
  function lineOf(e) {
    if (e.peer >= 0) {
      const sign = { send: "→", held: "‖", release: "→", lost: "✕", deliver: "←", unheard: "✕←", damaged: "✕←" }[e.kind];
      const note = { held: " (held back)", release: " (released)", unheard: " (receiver down, dropped)", damaged: " (damaged, dropped)" }[e.kind] || "";
      return `${name(e.who)} ${sign} ${name(e.peer)} ${e.text}${note}`;
    }
    const who = e.who >= 0 ? name(e.who) + " " : "";
    if (e.kind === "failure") return `✗ ${who}${e.text.replace(/^ verdict=\S+ */, "")}`;
    const text = e.text.trimStart();
    return who + (text.startsWith(e.kind + "=") ? "" : e.kind + " ") + text;
  }

  // The state of the replicas after a step.
  const terms = [];
  const looks = data.looks.map(([step, replica, role, term, vote, leader, first, last, commit, applied, persisted, snapshot, log]) => {
    if (log) terms[replica] = log;
    return { step, replica, role, term, vote, leader, first, last, commit, applied, persisted, snapshot, log: terms[replica] || [] };
  });
  function stateAt(step) {
    const state = [];
    for (const l of looks) if (l.step <= step || !state[l.replica]) state[l.replica] = l;
    return state;
  }
  function termAt(log, index) {
    let term = 0;
    for (let i = 0; i < log.length && log[i] <= index; i += 2) term = log[i + 1];
    return term;
  }

  function element(tag, text, className, title) {
    const e = document.createElement(tag);
    if (text !== undefined) e.textContent = text;
    if (className) e.className = className;
    if (title) e.title = title;
    return e;
  }

  const hits = [...document.querySelectorAll("#replicas tbody tr")].map((row) => row.className === "hit");
  function showReplicas(step) {
    const now = stateAt(step), before = stateAt(step - 1);
    const body = document.querySelector("#replicas tbody");
    body.replaceChildren(...now.map((l, i) => {
      const row = element("tr", undefined, hits[i] ? "hit" : "");
      row.append(element("th", (hits[i] ? "✗ " : "") + name(i)));
      const cells = (s) => s.role ? [s.role, s.term, s.vote ? "r" + s.vote : "–", s.leader ? "r" + s.leader : "–",
        `${s.last}@${termAt(s.log, s.last)}`, s.commit, s.applied] : ["not running", "", "", "", "", "", ""];
      const old = cells(before[i]);
      cells(l).forEach((text, j) => row.append(element("td", text, String(text) !== String(old[j]) ? "changed" : "")));
      return row;
    }));
    showLogs(now);
  }

  function showLogs(state) {
    const up = state.filter((l) => l.role);
    let end = Math.max(0, ...up.map((l) => l.last));
    get("logs").hidden = end === 0;
    if (end === 0) return;
    const differ = (i) => new Set(up.filter((l) => i >= l.first && i <= l.last).map((l) => termAt(l.log, i))).size > 1;
    const rem = parseFloat(getComputedStyle(document.documentElement).fontSize);
    const columns = Math.max(6, Math.floor((get("replicas").parentNode.clientWidth / rem - 3.2) / 1.75));
    // Show the end of the logs or, if they differ earlier, the last index at which they differ.
    let clash = end;
    while (clash > Math.max(0, end - 20000) && !differ(clash)) clash--;
    if (differ(clash)) end = Math.min(end, Math.max(clash + Math.floor(columns / 2), columns));
    const from = Math.max(1, end - columns + 1);
    const head = element("tr");
    head.append(element("th"));
    for (let i = from; i <= end; i++) head.append(element("th", i % 5 === 0 || i === from && i % 5 < 3 || i === end && i % 5 > 2 ? i : ""));
    const rows = state.map((l, r) => {
      const row = element("tr");
      row.append(element("th", name(r)));
      if (!l.role || l.last < from) {
        const note = element("td", l.role ? `ends at ${l.last}` : "not running", "note");
        note.colSpan = end - from + 1;
        row.append(note);
        return row;
      }
      for (let i = from; i <= end; i++) {
        if (i > l.last) { row.append(element("td", "", "none")); continue; }
        if (i < l.first) { row.append(element("td", "·", "gone", `entry ${i} is only in the snapshot`)); continue; }
        const term = termAt(l.log, i);
        const differs = differ(i);
        const where = `entry ${i} of term ${term}` + (i <= l.commit ? ", committed" : ", not committed") + (i <= l.applied ? ", applied" : "") + (i > l.persisted ? ", not on disk yet" : "");
        row.append(element("td", (differs ? "≠" : "") + term,
          `t${term % 5}${i <= l.commit ? " committed" : ""}${i > l.persisted ? " unsynced" : ""}${differs ? " differs" : ""}`, where));
      }
      return row;
    });
    const thead = element("thead"), tbody = element("tbody");
    thead.append(head);
    tbody.append(...rows);
    get("log").replaceChildren(thead, tbody);
  }

  // The event list creates elements only for the visible lines.
  const box = get("events"), rows = get("rows");
  let shown = [], lineAt = [], ways = [], step = data.step, chosen = -1;

  function filter() {
    const on = new Set([...document.querySelectorAll("#filter input:checked")].map((i) => i.value));
    const words = get("search").value.toLowerCase().split(/\s+/).filter(Boolean);
    shown = events.filter((e) => {
      if (e.kind !== "failure" && !on.has(groupOf(e.kind))) return false;
      if (!words.length) return true;
      const text = lineOf(e).toLowerCase();
      return words.every((w) => text.includes(w));
    });
    lineAt = [];
    shown.forEach((e, line) => { lineAt[e.i] = line; });
    ways = shown.filter((e) => e.sent >= 0 && e.kind !== "release" && lineAt[e.sent] !== undefined)
      .map((e) => ({ from: lineAt[e.sent], to: lineAt[e.i], e, start: events[e.sent] }));
  }

  const height = () => parseFloat(getComputedStyle(document.documentElement).fontSize) * 1.6;
  const svg = (tag, attributes, text) => {
    const e = document.createElementNS("http://www.w3.org/2000/svg", tag);
    for (const a in attributes) e.setAttribute(a, attributes[a]);
    if (text) e.textContent = text;
    return e;
  };
  const colorOf = (text) => /^(Append|Install)/.test(text) ? "append" : /Vote|TimeoutNow/.test(text) ? "vote" : "other";

  function draw() {
    const h = height(), narrow = box.clientWidth < 480;
    const lane = narrow ? Math.min(20, Math.max(11, 90 / data.replicas)) : h, left = narrow ? h * 2.75 : h * 3.55, width = lane * data.replicas;
    const first = Math.max(0, Math.floor(box.scrollTop / h) - 4), last = Math.min(shown.length, Math.ceil((box.scrollTop + box.clientHeight) / h) + 4);
    const lines = shown.slice(first, last).map((e, i) => {
      const line = element("div", undefined, [e.i === chosen ? "chosen" : e.step === step ? "here" : "", e.kind === "failure" ? "bad" : isTurn(e) ? "turn" : ""].join(" "));
      line.id = "e" + e.i;
      line.setAttribute("role", "option");
      line.setAttribute("aria-selected", e.i === chosen);
      line.style.top = (first + i) * h + "px";
      const time = element("time", seconds(e.at).slice(0, narrow ? -3 : undefined)), text = element("span", lineOf(e));
      text.style.marginLeft = width + 8 + "px";
      line.append(time, text);
      return line;
    });
    const picture = svg("svg", { width, height: Math.max(0, last - first) * h, "aria-hidden": "true" });
    picture.style.left = left + "px";
    picture.style.top = first * h + "px";
    const x = (r) => (r + .5) * lane, y = (line) => (line - first + .5) * h;
    for (let r = 0; r < data.replicas; r++) picture.append(svg("line", { class: "track", x1: x(r), x2: x(r), y1: 0, y2: "100%" }));
    for (const w of ways) {
      if (w.to < first || w.from >= last) continue;
      const x1 = x(w.start.who), x2 = x(w.e.who), y1 = y(w.from), y2 = y(w.to), length = Math.hypot(x2 - x1, y2 - y1) || 1;
      const color = colorOf(w.start.text), ux = (x2 - x1) / length, uy = (y2 - y1) / length;
      picture.append(svg("path", { class: `way ${color}${w.start.text.includes("Response") ? " answer" : ""}`, d: `M${x1} ${y1}L${x2} ${y2}` }));
      if (w.e.kind === "deliver") picture.append(svg("path", { class: color, d: `M${x2} ${y2}l${-8 * ux - 4 * uy} ${-8 * uy + 4 * ux}l${8 * uy} ${-8 * ux}z` }));
    }
    for (let i = first; i < last; i++) {
      const e = shown[i];
      if (e.who < 0) continue;
      if (leaves(e) && e.peer >= 0) {
        const color = colorOf(e.text);
        picture.append(svg("circle", { class: color, cx: x(e.who), cy: y(i), r: 3 }));
        if (e.kind === "lost") {
          const end = x(e.who) + Math.sign(e.peer - e.who) * lane * .62;
          picture.append(svg("path", { class: `way ${color}`, d: `M${x(e.who)} ${y(i)}L${end} ${y(i)}` }), svg("text", { x: end, y: y(i) + 4 }, "✕"));
        }
      } else if (e.kind !== "deliver") {
        const glyph = e.peer >= 0 ? "✕" : { clients: "○", disks: "■", faults: "✗", replicas: "◆" }[groupOf(e.kind)];
        picture.append(svg("text", { x: x(e.who), y: y(i) + 4 }, e.kind === "lost" ? "✕" : glyph));
      }
    }
    rows.replaceChildren(...lines, picture);
    box.setAttribute("aria-activedescendant", lineAt[chosen] >= first && lineAt[chosen] < last ? "e" + chosen : "");
  }

  function describe() {
    const e = events[chosen];
    if (!e) { get("event").textContent = ""; return; }
    let text = `Step ${e.step}, ${seconds(e.at)} s: ${lineOf(e)}`;
    if (e.sent >= 0) text += `. It was sent in step ${events[e.sent].step}, at ${seconds(events[e.sent].at)} s.`;
    if (e.kind === "send" || e.kind === "held") text += e.arrived === undefined ? ". It has not arrived by the end of this list." : `. It arrives in step ${events[e.arrived].step}, at ${seconds(events[e.arrived].at)} s${{ unheard: ", at a replica that is down", damaged: ", damaged" }[events[e.arrived].kind] || ""}.`;
    get("event").textContent = text;
  }

  // go shows a step. event is the line to select, by default the last one of the step.
  function go(to, event) {
    step = Math.max(0, to);
    if (event === undefined) {
      event = -1;
      for (const e of shown) if (e.step <= step) event = e.i; else break;
    }
    chosen = event;
    get("step").textContent = get("goto").value = step;
    showReplicas(step);
    const line = lineAt[chosen], h = height();
    rows.style.height = shown.length * h + "px"; // before anything is scrolled to
    if (line !== undefined && (line * h < box.scrollTop + h || (line + 2) * h > box.scrollTop + box.clientHeight)) box.scrollTop = (line + .5) * h - box.clientHeight * .6;
    draw();
    describe();
    let at = -1;
    for (const e of events) if (e.step <= step) at = e.at; else break;
    get("cursor").hidden = at < 0;
    get("cursor").style.left = 100 * at / Math.max(1, data.end) + "%";
  }
  function visit(to, event) {
    go(to, event);
    history.replaceState(null, "", "#step=" + step);
  }
  function move(by, wanted) {
    const all = wanted ? events.filter(wanted) : shown;
    const next = by > 0 ? all.find((e) => e.step > step) : all.findLast((e) => e.step < step);
    if (next) visit(next.step);
  }
  function fromHash() {
    const found = /^#step=(\d+)$/.exec(location.hash);
    if (!found) return false;
    go(Number(found[1]));
    get("steps").scrollIntoView();
    return true;
  }

  get("tools").hidden = get("list").hidden = false;
  filter();
  if (!fromHash()) go(data.step);
  addEventListener("hashchange", fromHash);
  addEventListener("resize", () => go(step, chosen));
  box.addEventListener("scroll", draw);
  rows.addEventListener("click", (click) => {
    const line = click.target.closest("div[role=option]");
    if (line) visit(events[line.id.slice(1)].step, Number(line.id.slice(1)));
  });
  get("filter").addEventListener("input", () => { filter(); go(step); });
  get("goto").addEventListener("change", (e) => visit(Number(e.target.value)));
  get("strip").addEventListener("click", (click) => {
    const over = document.querySelector(".over").getBoundingClientRect(), at = (click.clientX - over.left) / over.width * data.end;
    const found = at >= 0 && (events.findLast((e) => e.at <= at) || events[0]);
    if (found) visit(found.step);
  });
  const keys = {
    ArrowLeft: () => move(-1), ArrowRight: () => move(1), p: () => move(-1, isTurn), n: () => move(1, isTurn),
    v: () => visit(data.step), "/": () => get("search").focus(),
  };
  get("back").onclick = keys.ArrowLeft;
  get("forth").onclick = keys.ArrowRight;
  get("last-notable").onclick = keys.p;
  get("next-notable").onclick = keys.n;
  if (get("violation")) get("violation").onclick = keys.v;
  addEventListener("keydown", (e) => {
    if (e.ctrlKey || e.metaKey || e.altKey || e.target.matches("input:not([type=checkbox])") || e.target.matches(".scroll") && e.key.startsWith("Arrow")) return;
    if (e.target === box && (e.key === "ArrowUp" || e.key === "ArrowDown")) {
      const next = shown[(lineAt[chosen] ?? 0) + (e.key === "ArrowDown" ? 1 : -1)];
      if (next) visit(next.step, next.i);
    } else if (keys[e.key]) keys[e.key]();
    else return;
    e.preventDefault();
  });

  for (const button of document.querySelectorAll(".copy")) {
    button.hidden = false;
    button.onclick = async () => {
      const code = button.previousElementSibling;
      try {
        await navigator.clipboard.writeText(code.textContent);
        button.textContent = "Copied";
      } catch { // A page opened from a file may have no clipboard access.
        getSelection().selectAllChildren(code);
        button.textContent = "Selected";
      }
      setTimeout(() => { button.textContent = "Copy"; }, 1500);
    };
  }
  for (const scroll of document.querySelectorAll(".scroll")) {
    const mark = scroll.querySelector(".lane .wrong, .over .failure");
    if (mark) scroll.scrollLeft = mark.offsetLeft - scroll.clientWidth / 2;
  }
})();
