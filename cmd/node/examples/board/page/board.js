import { live } from "/live.js";

const $ = (selector, parent = document) => parent.querySelector(selector);
const element = (tag, properties) => Object.assign(document.createElement(tag), properties);

const tab = crypto.randomUUID();
const name = new URLSearchParams(location.search).get("name") || `Guest ${tab.slice(0, 2)}`;
const { instances, columns } = await (await fetch("/config")).json();
let instance = location.origin;
let dragged;
let editing; // identifies one opening of the editor

// The page renders only the feed's views, so it shows nothing that is not committed.
// With require-leader, an instance that is cut off refuses the stream, and does not pass its old board off as live.
let shown; // the board that was rendered last
const feed = live(() => `${instance}/live?${new URLSearchParams({ tab, name, "require-leader": true })}`, {
  onChange({ board, viewers }) {
    $("#viewers").replaceChildren(...Object.values(viewers ?? {}).map(({ data }) => data).sort().map(person));
    if (board !== shown) render(shown = board);
  },
  onStatus({ state, error }) {
    const index = instances.indexOf(instance.replace("localhost", "127.0.0.1"));
    if (error) instance = instances[(index + 1) % instances.length]; // in place of a load balancer
    const text = error ? "Reconnecting…" : state === "connecting" ? "Connecting…" : `Live on instance ${"abc"[index] ?? instance}`;
    Object.assign($("#status"), { className: text.startsWith("Live") ? "live" : "", textContent: text });
  },
});

const announce = (text) => { $("#notice").textContent = text; };

// send repeats a change under one key until it has a definite result, and reports whether the change was made.
async function send(change, say = announce) {
  const key = crypto.randomUUID();
  for (const deadline = Date.now() + 60000; Date.now() < deadline; ) {
    const request = { method: "PUT", body: JSON.stringify(change), signal: AbortSignal.timeout(6000) };
    const response = await fetch(`${instance}/changes/${key}`, request).catch(() => null);
    if (response && response.status < 500) {
      say(response.ok ? "" : `Not saved: ${await response.text()}`);
      return response.ok;
    }
    say("Saving…");
    await new Promise((resolve) => setTimeout(resolve, 300));
  }
  say("The board is unavailable. Check later whether your change was saved.");
  return false;
}

const save = (card, before) => ({ action: "save", id: card.id, card: { ...card, editor: name }, before });

const cardsIn = (column) => Object.entries(feed.views.board?.cards ?? {})
  .map(([id, card]) => ({ id, ...card }))
  .filter((card) => card.column === column)
  .sort((a, b) => a.rank - b.rank);

function person(name) {
  const hue = [...name].reduce((sum, letter) => (sum * 113 + letter.codePointAt(0)) % 360, 0);
  return element("span", { className: "person", textContent: name, style: `--hue: ${hue}` });
}

function render(board) {
  $("main").hidden = !board;
  Object.assign($("#toggle"), { hidden: false, textContent: board ? "Delete board" : "Create board" });
  const focused = document.activeElement.id;
  for (const { name, limit, section } of columns) {
    const cards = cardsIn(name);
    Object.assign($("output", section), { value: `${cards.length} / ${limit}`, className: cards.length < limit ? "" : "full" });
    $(".cards", section).replaceChildren(...cards.map((card) => {
      const view = element("article", { id: `card-${card.id}`, cardID: card.id, role: "button", tabIndex: 0, draggable: true });
      view.append(element("p", { textContent: card.text }), person(card.editor));
      view.ondragstart = () => { dragged = card; };
      view.ondragend = () => { dragged = null; };
      view.onclick = () => edit(card);
      view.onkeydown = (e) => { if (e.key === "Enter") { e.preventDefault(); edit(card); } };
      return view;
    }));
  }
  document.getElementById(focused)?.focus({ preventScroll: true });
}

// edit keeps the version that the user saw, so the server rejects the edit if the card changes meanwhile.
function edit(card) {
  const form = $("#editor"), opening = editing = Symbol();
  // A response can arrive after the user has closed the editor, or opened it for another card.
  const isOpen = () => editing === opening && $("dialog").open;
  const lock = (locked) => { for (const control of form.elements) control.disabled = locked && !control.matches("button[value=cancel]"); };
  [form.text.value, form.column.value, $("p", form).textContent] = [card.text, card.column, ""];
  lock(false);
  form.onsubmit = async (e) => {
    e.preventDefault();
    const action = e.submitter.value, text = form.text.value, neighbors = cardsIn(card.column).map(({ id }) => id);
    if (action === "cancel") return $("dialog").close();
    const change = save({ ...card, text, column: form.column.value }, neighbors[neighbors.indexOf(card.id) + 1]);
    const say = (message) => isOpen() ? $("p", form).textContent = message : announce(message && `“${text}”: ${message}`);
    lock(true); // What the user typed from now on would be lost when the editor closes.
    const saved = await send({ ...change, action }, say);
    if (!isOpen()) return;
    lock(false);
    if (saved) $("dialog").close();
    else form.text.focus();
  };
  $("dialog").showModal();
}

for (const column of columns) {
  const section = column.section = $("main").appendChild($("section", $("template").content).cloneNode(true));
  $("h2", section).textContent = column.name;
  $("select").append(new Option(column.name));
  section.ondragover = (e) => { if (dragged) e.preventDefault(); };
  section.ondrop = (e) => {
    if (!dragged) return;
    const isBelow = (view) => view.cardID !== dragged.id && e.pageY < view.offsetTop + view.offsetHeight / 2;
    send(save({ ...dragged, column: column.name }, [...section.querySelectorAll("article")].find(isBelow)?.cardID));
    dragged = null;
  };
  section.onsubmit = async (e) => {
    e.preventDefault();
    const input = e.target.text, text = input.value;
    input.value = "";
    if (!await send(save({ id: crypto.randomUUID(), text, column: column.name }))) input.value ||= text;
  };
}
$("#toggle").onclick = () => {
  if (!feed.views.board) send({ action: "create-board" });
  else if (confirm("Delete the board for everybody?")) send({ action: "delete-board" });
};
