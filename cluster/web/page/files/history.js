// The past changes of an item, as far back as the cluster retains them.
import { Problem, get, pause, post } from './api.js';
import { wholeOf } from './arrays.js';
import { confirmed } from './confirm.js';
import { differencesOf, removalText } from './differences.js';
import { arrange, count, h, set, write } from './dom.js';
import { steady } from './live.js';
import { linkTo } from './location.js';
import { restAfter } from './poll.js';
import { localTime, pathText, shownPath, visible } from './text.js';
import { causeOf, submit, writeFailure } from './writes.js';

const pageSize = 50;
const shownDifferences = 5;
// Part of the refusal of a revert that would bring back temporary items.
const needsChoiceText = /add temporary=skip/;

/** History shows one page of the changes of an item, newest first. For an item inside an array, it shows and reverts that array. */
export class History {
  #path = [];
  /** pages holds the "before" parameter of each page from the second to the one that is shown. */
  #pages = [];
  #next;
  /** entries has the elements of the page by revision. They outlast updates, so that further writes do not take a link from under the pointer. */
  #entries = new Map();
  #forbidden = false;
  /** listed is the text of the path whose changes are in entries. */
  #listed;
  /** reverting has the text of each path whose revert is in progress. */
  #reverting = new Set();

  /** With edit, each change has a button that reverts the item to what it was before. */
  constructor(edit) {
    this.edit = edit;
    this.outcome = h('p', { class: 'note', role: 'status' });
    this.note = h('p', { class: 'note' });
    this.list = h('ol', { class: 'history', tabindex: '0', 'aria-label': 'Changes, newest first' });
    this.newer = h('button', { type: 'button', 'data-repeats': true, onclick: () => this.#turn(this.#pages.slice(0, -1)) }, 'Newer');
    this.older = h('button', { type: 'button', 'data-repeats': true, onclick: () => this.#turn([...this.#pages, this.#next]) }, 'Older');
    this.element = h('details', { ontoggle: () => this.#turn([]) },
      h('summary', {}, 'History'), this.note, this.outcome, this.list, h('p', { class: 'actions' }, this.newer, this.older));
    this.refresh = steady(() => this.#read());
    // recheck is like changed, but rests after each read. The search for a missing item's changes covers the whole history.
    this.recheck = steady(async () => {
      const began = performance.now();
      await this.changed();
      await pause(restAfter(began));
    });
  }

  /** show turns to another item. */
  show(path) {
    this.#path = path;
    this.#listed = undefined;
    write(this.outcome, '');
    this.#turn([]);
  }

  /** showsArray reports whether the changes are those of an array around the item. */
  get showsArray() { return this.#listed !== undefined && this.#listed !== pathText(this.#path); }

  /** changed reports that the item may have changed. Only the first page can differ then. */
  async changed() {
    if (!this.#pages.length && !this.#forbidden) await this.refresh(); // the node would count and log each refused request
  }

  #turn(pages) {
    this.#pages = pages;
    this.#forbidden = false;
    this.#entries.clear();
    this.list.replaceChildren();
    set(this.newer, 'disabled', !pages.length);
    set(this.older, 'disabled', true);
    write(this.note, 'Loading…');
    this.refresh();
  }

  async #read() {
    if (!this.element.open) return;
    const pages = this.#pages;
    try {
      const path = await wholeOf(this.#path);
      // The node's timeout is below that of get, so a long search still returns what it has found.
      const page = await get('v1/history', { path: pathText(path), before: pages.at(-1), limit: pageSize, timeout: '4s' });
      if (pages === this.#pages) this.#showPage(path, page);
    } catch (error) {
      if (pages !== this.#pages) return;
      this.#forbidden = error.code === 'forbidden';
      if (this.#forbidden) write(this.note, 'You may not read the history of this item. That needs the permission "history" in addition to "read".');
      else write(this.note, error instanceof Problem ? error.message : 'The history could not be loaded.');
      if (!(error instanceof Problem)) throw error;
    }
  }

  #showPage(path, { changes, next, oldest }) {
    if (this.#listed !== pathText(path)) this.#entries.clear();
    this.#listed = pathText(path);
    this.#next = next;
    this.#entries = new Map(changes.map((change) =>
      [change.revision, this.#entries.get(change.revision) ?? entry(change, path, this.edit && (() => this.#revertOnce(path, change.revision - 1)))]));
    arrange(this.list, [...this.#entries.values()]);
    set(this.older, 'disabled', !next);
    const empty = this.#pages.length ? ' There are no older changes.' : ' This item has not changed since then.';
    const whole = this.showsArray ? `These are the changes of the whole array ${shownPath(path)}. ` : '';
    write(this.note, `${whole}This node retains changes since revision ${oldest}.` + (changes.length ? '' : empty));
  }

  /** revertOnce is like revert, but does nothing while another revert of the path is in progress. */
  async #revertOnce(path, rev) {
    const text = pathText(path);
    if (this.#reverting.has(text)) return;
    this.#reverting.add(text);
    await this.#revert(path, rev).finally(() => this.#reverting.delete(text));
  }

  /** revert shows what reverting the item to a revision would change, and asks. */
  async #revert(path, rev, choice = {}) {
    const address = (more) => 'v1/history/revert?' + new URLSearchParams({ path: pathText(path), rev, timeout: '1m', ...choice, ...more });
    const say = (text) => write(this.outcome, visible(text));
    let plan;
    try {
      path = await wholeOf(path, rev);
      plan = await post(address({ 'dry-run': true }));
    } catch (error) {
      if (choice.temporary || !needsChoiceText.test(error.message)) return say(`Nothing was written. ${causeOf(error)}`);
      const effect = 'Their TTLs, owners and on-leave operations cannot be restored. To bring them back as permanent items, use the command "gstate revert".';
      return await confirmed({ question: 'Revert without the temporary items?', effect, verb: 'Leave them out' }) && this.#revert(path, rev, { temporary: 'skip' });
    }
    if (!changeCount(plan)) return say('There is nothing to revert.' + exceptionsOf(plan));
    if (!confirm(revertQuestion(path, rev, plan))) return;
    say('Working…');
    try {
      say(`Reverted at revision ${(await submit(address({ 'if-unmodified': plan.revision }))).revision}.`);
    } catch (error) {
      say(writeFailure(error));
    }
  }
}

const changeCount = ({ changes, omitted = 0, persisted = 0 }) => changes.length + omitted + persisted;

/** exceptionsOf describes the temporary items and the recipes that a revert treats specially. */
function exceptionsOf({ skipped, persisted, leased, kept = [], kept_omitted: more = 0 }) {
  return [['Not brought back', skipped], ['Permanent again', persisted], ['Still temporary', leased]]
    .map(([label, n]) => n ? ` ${label}: ${count(n, 'item')}.` : '').join('') +
    (kept.length ? ` Left alone: ${count(kept.length + more, 'recipe')}. Revert a recipe's own path to take it back.` : '');
}

function revertQuestion(path, rev, plan) {
  const { listed, unlisted, deleted, deletion } = differencesOf(plan, path);
  const lines = listed.slice(0, shownDifferences).map((one) => `${shownPath(one.path)}: ${one.before ?? 'missing'} → ${one.after ?? removalText(one)}`);
  const more = listed.length - lines.length + unlisted;
  if (more) lines.push(`and ${count(more, 'more difference')}`);
  const effect = deleted ? `This deletes ${deletion}.` : `This makes ${count(changeCount(plan), 'change')}.`;
  return [`Revert ${path.length ? shownPath(path) : 'the whole tree'} to revision ${rev}? ${effect}${exceptionsOf(plan)}`, ...lines].join('\n');
}

function entry(change, path, revert) {
  const { revision, reasons, time, author } = change;
  const { listed, unlisted, deleted, deletion } = differencesOf(change, path);
  const rest = listed.slice(shownDifferences);
  const expand = ({ target }) => target.children.length === 1 && target.append(...rest.map(line));
  return h('li', {}, h('b', {}, `revision ${revision}`), ` ${reasons.join(', ')}`,
    time && h('div', { class: 'note' }, h('time', { datetime: time, title: time }, localTime(time)), ` by ${visible(author ?? '')}`),
    deleted > 0 && rest.length + unlisted > 0 && h('div', {}, `Deleted ${deletion}.`),
    ...listed.slice(0, shownDifferences).map(line),
    rest.length > 0 && h('details', { ontoggle: expand }, h('summary', {}, count(rest.length, 'more difference'))),
    unlisted > 0 && h('div', {}, `${count(unlisted, 'further difference')} not shown`),
    revert && h('button', { type: 'button', onclick: revert }, 'Revert to before this'));
}

/** line shows one difference. Its path links to the item, which has a history of its own even if it is deleted. */
const line = (one) => h('div', {}, h('a', { class: 'key', href: linkTo(one.path) }, shownPath(one.path)), ' ',
  one.before && h('del', {}, one.before), ' ', one.after ? h('ins', {}, one.after) : h('em', {}, removalText(one)));
