// The past changes of an item, as far back as the cluster retains them.
import { Problem, get, post } from './api.js';
import { count, h, set, write } from './dom.js';
import { steady } from './live.js';
import { excerpt, localTime, parsePath, pathText, shownPath, visible } from './text.js';

const pageSize = 50;
const shownDifferences = 5;

/** History shows one page of the changes of an item, newest first. */
export class History {
  #path = [];
  /** pages holds the "before" parameter of each page from the second to the one that is shown. */
  #pages = [];
  #next;

  /** With edit, each change has a button that reverts the item to what it was before. */
  constructor(edit) {
    this.edit = edit;
    this.outcome = h('p', { class: 'note', role: 'status' });
    this.note = h('p', { class: 'note' });
    this.list = h('ol', { class: 'history', tabindex: '0', 'aria-label': 'Changes, newest first' });
    this.newer = h('button', { type: 'button', onclick: () => this.#turn(this.#pages.slice(0, -1)) }, 'Newer');
    this.older = h('button', { type: 'button', onclick: () => this.#turn([...this.#pages, this.#next]) }, 'Older');
    this.element = h('details', { ontoggle: () => this.#turn([]) },
      h('summary', {}, 'History'), this.note, this.outcome, this.list, h('p', { class: 'actions' }, this.newer, this.older));
    this.refresh = steady(() => this.#read().catch((error) => {
      write(this.note, error instanceof Problem ? error.message : 'The history could not be loaded.');
    }));
  }

  /** show turns to another item. */
  show(path) {
    this.#path = path;
    write(this.outcome, '');
    this.#turn([]);
  }

  /** changed reports that the item has changed. Only the first page can differ then. */
  changed() {
    if (!this.#pages.length) this.refresh();
  }

  #turn(pages) {
    this.#pages = pages;
    this.list.replaceChildren();
    set(this.newer, 'disabled', !pages.length);
    set(this.older, 'disabled', true);
    write(this.note, 'Loading…');
    this.refresh();
  }

  async #read() {
    if (!this.element.open) return;
    const pages = this.#pages;
    // The node's timeout is below that of get, so a long search still returns what it has found.
    const { changes, next, oldest } = await get('v1/history', { path: pathText(this.#path), before: pages.at(-1), limit: pageSize, timeout: '4s' });
    if (pages !== this.#pages) return;
    this.#next = next;
    this.list.replaceChildren(...changes.map((change) => entry(change, this.edit && (() => this.#revert(change.revision - 1)))));
    set(this.older, 'disabled', !next);
    const empty = pages.length ? ' There are no older changes.' : ' This item has not changed since then.';
    write(this.note, `This node retains changes since revision ${oldest}.` + (changes.length ? '' : empty));
  }

  /** revert shows what reverting the item to a revision would change, and asks. */
  async #revert(rev) {
    const path = pathText(this.#path);
    const send = (more) => post('v1/history/revert?' + new URLSearchParams({ path, rev, timeout: '1m', ...more }));
    try {
      const { revision, changes, omitted = 0, skipped, persisted = 0, leased, kept = [], kept_omitted: more = 0 } = await send({ 'dry-run': true });
      const lines = changes.slice(0, shownDifferences).map((change) =>
        `${shownPath(parsePath(change.path))}: ${'old' in change ? excerpt(change.old) : 'missing'} → ${'new' in change ? excerpt(change.new) : 'removed'}`);
      const total = changes.length + omitted + persisted;
      const note = [['Not brought back', skipped], ['Permanent again', persisted], ['Still temporary', leased]]
        .map(([label, n]) => n ? ` ${label}: ${count(n, 'leased or ephemeral item')}.` : '').join('') +
        (kept.length ? ` Left alone: ${count(kept.length + more, 'recipe')}. Revert a recipe's own path to take it back.` : '');
      if (!total) return write(this.outcome, 'There is nothing to revert.' + note);
      if (!confirm([`Revert ${path ? shownPath(parsePath(path)) : 'the whole tree'} to revision ${rev}? This makes ${count(total, 'change')}.${note}`, ...lines].join('\n'))) return;
      write(this.outcome, `Reverted at revision ${(await send({ 'if-unmodified': revision })).revision}.`);
    } catch (error) {
      write(this.outcome, error instanceof Problem ? error.message : 'The node did not respond. The history shows whether the item was reverted.');
    }
  }
}

function entry({ revision, reasons, time, author, changes, omitted = 0 }, revert) {
  const parts = changes.slice(0, shownDifferences).map((change) => h('div', {},
    h('span', { class: 'key' }, shownPath(parsePath(change.path))), ' ',
    'old' in change && h('del', {}, excerpt(change.old)), ' ', 'new' in change ? h('ins', {}, excerpt(change.new)) : h('em', {}, 'removed')));
  const more = changes.length - parts.length + omitted;
  return h('li', {}, h('b', {}, `revision ${revision}`), ` ${reasons.join(', ')}`,
    time && h('div', { class: 'note' }, h('time', { datetime: time, title: time }, localTime(time)), ` by ${visible(author ?? '')}`), ...parts,
    more > 0 && h('div', {}, `${count(more, 'difference')} not shown`),
    revert && h('button', { type: 'button', onclick: revert }, 'Revert to before this'));
}
