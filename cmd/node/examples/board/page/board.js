import { live } from "/live.js";

const $ = (selector, parent = document) => parent.querySelector(selector);
const element = (tag, properties) => Object.assign(document.createElement(tag), properties);

const tab = crypto.randomUUID();
const name = new URLSearchParams(location.search).get("name") || `Guest ${tab.slice(0, 2)}`;
const { instances, columns } = await (await fetch("/config")).json();
let instance = location.origin;
let dragged;
let editing; // updates the editor, and identifies one opening of it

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

// announce returns a function that shows the state of one change in a notice of its own. An empty message removes the notice.
// The notice of a card that was not saved stays, with its text, until the user edits or dismisses it.
function announce(card) {
  const notice = $("div", $("#notice").content).cloneNode(true);
  $("[value=edit]", notice).hidden = !card;
  $("[value=edit]", notice).onclick = () => { notice.remove(); edit(card); };
  $("[value=dismiss]", notice).onclick = () => notice.remove();
  return (message, pending = false) => {
    if (!message) return notice.remove();
    notice.classList.toggle("pending", pending);
    const text = card ? `“${card.text}”: ${message}` : message;
    if ($("p", notice).textContent !== text) $("p", notice).textContent = text; // a screen reader would repeat it
    if (!notice.isConnected) $("#notices").append(notice);
  };
}

// send repeats a change under one key until it has a definite result, and reports whether the change was made.
async function send(change, say = announce(change.card)) {
  const key = crypto.randomUUID();
  say("Saving…", true);
  for (const deadline = Date.now() + 30 * 60_000; Date.now() < deadline; ) { // the cluster keeps a key for an hour
    const request = { method: "PUT", body: JSON.stringify(change), signal: AbortSignal.timeout(6000) };
    const response = await fetch(`${instance}/changes/${key}`, request).catch(() => null);
    if (response && response.status < 500) {
      say(response.ok ? "" : `Not saved: ${await response.text().catch(() => "the change was refused")}`);
      return response.ok;
    }
    say("The board is unavailable. Still trying to save…", true);
    await new Promise((resolve) => setTimeout(resolve, 1000 * Math.random()));
  }
  say("There was no response for 30 minutes. Check whether this change was saved.");
  return false;
}

const save = (card, before) => ({ action: "save", id: card.id, card: { ...card, editor: name }, before });

const cardsIn = (column) => Object.entries(feed.views.board?.cards ?? {})
  .map(([id, card]) => ({ id, ...card }))
  .filter((card) => card.column === column)
  .sort((a, b) => a.rank - b.rank);

// takeNewCard empties a column's field, and returns its text as a card.
function takeNewCard(section, column) {
  const text = $("input", section).value;
  $("form", section).reset();
  return { id: crypto.randomUUID(), text, column };
}

function person(name) {
  const hue = [...name].reduce((sum, letter) => (sum * 113 + letter.codePointAt(0)) % 360, 0);
  return element("span", { className: "person", textContent: name, style: `--hue: ${hue}` });
}

function render(board) {
  $("main").hidden = !board;
  Object.assign($("#toggle"), { hidden: false, textContent: board ? "Delete board" : "Create board" });
  const focused = document.activeElement.id;
  editing?.();
  for (const { name, limit, section } of columns) {
    if (!board && $("input", section).value) announce(takeNewCard(section, name))("Not saved: the board was deleted");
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

// edit opens the editor with a card, or with a draft that was not saved. It sends the version that the user saw,
// so the server refuses to replace a later change. The editor shows that change, and a second Save replaces it.
function edit(draft) {
  const form = $("#editor"), dialog = $("dialog");
  const stored = () => feed.views.board?.cards?.[draft.id];
  const typed = () => ({ ...draft, text: form.text.value, column: form.column.value });
  const lock = (locked) => { for (const control of form.elements) control.disabled = locked && !control.matches("button[value=cancel]"); };
  const showConflict = editing = () => {
    if (form.text.disabled) return; // the change may be the user's own
    const card = stored();
    $("#conflict").textContent = card?.version === draft.version ? ""
      : card ? `${card.editor} has changed this card to “${card.text}”, in ${card.column}.`
      : "This card has been deleted. You can save your text as a new card.";
  };
  // A response can arrive after the user has closed the editor, or opened it for another card.
  const isOpen = () => editing === showConflict && dialog.open;
  let seen = stored();
  [form.text.value, form.column.value, $("[role=alert]", form).textContent] = [draft.text, draft.column, ""];
  lock(false);
  showConflict();
  form.onsubmit = async (e) => {
    e.preventDefault();
    const action = e.submitter.value, card = typed(), neighbors = cardsIn(seen?.column).map(({ id }) => id);
    if (action === "cancel") return dialog.close();
    // A deleted card's ID is not used again, because its versions would repeat.
    const id = seen || !draft.version ? draft.id : crypto.randomUUID();
    const change = save({ ...card, id, version: seen?.version }, neighbors[neighbors.indexOf(id) + 1]);
    const notify = announce(card);
    lock(true); // What the user typed from now on would be lost when the editor closes.
    const saved = await send({ ...change, action }, (message, pending) => {
      if (isOpen()) $("[role=alert]", form).textContent = message;
      notify(pending || !isOpen() ? message : "", pending);
    });
    if (!isOpen()) return;
    lock(false);
    if (saved) return dialog.close();
    if (stored() && card.column === seen?.column) form.column.value = stored().column; // keeps the other user's move
    seen = stored();
    showConflict();
    form.text.focus();
  };
  // Unlike the button Cancel, the Escape key is easily pressed by mistake.
  dialog.oncancel = () => { if (!form.text.disabled && form.text.value !== stored()?.text && form.text.value) announce(typed())("Not saved."); };
  dialog.showModal();
}

for (const column of columns) {
  const section = column.section = $("main").appendChild($("section", $("#column").content).cloneNode(true));
  $("h2", section).textContent = column.name;
  $("select").append(new Option(column.name));
  section.ondragover = (e) => { if (dragged) e.preventDefault(); };
  section.ondrop = (e) => {
    if (!dragged) return;
    const isBelow = (view) => view.cardID !== dragged.id && e.pageY < view.offsetTop + view.offsetHeight / 2;
    send(save({ ...dragged, column: column.name }, [...section.querySelectorAll("article")].find(isBelow)?.cardID));
    dragged = null;
  };
  section.onsubmit = (e) => {
    e.preventDefault();
    send(save(takeNewCard(section, column.name)));
  };
}
$("#toggle").onclick = () => {
  if (!feed.views.board) send({ action: "create-board" });
  else if (confirm("Delete the board for everybody?")) send({ action: "delete-board" });
};
// A double click or a held key must not dismiss a second notice, or save over a conflict that the user has yet to read.
const ignore = (e) => { e.preventDefault(); e.stopPropagation(); };
addEventListener("click", (e) => { if (e.detail > 1 && e.target.matches("button")) ignore(e); }, { capture: true });
addEventListener("keydown", (e) => { if (e.repeat && e.key === "Enter") ignore(e); }, { capture: true });
addEventListener("beforeunload", (e) => { if ($("#notices div")) e.preventDefault(); });
