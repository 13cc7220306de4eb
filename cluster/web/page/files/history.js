// The past changes of an item, as far back as the cluster retains them.
import { Problem, get } from './api.js';
import { count, h, set, write } from './dom.js';
import { steady } from './live.js';
import { brief, parsePath, pathText, shownPath } from './text.js';

const pageSize = 50;
const shownDifferences = 5;

/** History shows one page of the changes of an item, newest first. */
export class History {
  #path = [];
  /** pages holds the "before" parameter of each page from the second to the one that is shown. */
  #pages = [];
  #next;

  constructor() {
    this.note = h('p', { class: 'note' });
    this.list = h('ol', { class: 'history', tabindex: '0', 'aria-label': 'Changes, newest first' });
    this.newer = h('button', { type: 'button', onclick: () => this.#turn(this.#pages.slice(0, -1)) }, 'Newer');
    this.older = h('button', { type: 'button', onclick: () => this.#turn([...this.#pages, this.#next]) }, 'Older');
    this.element = h('details', { ontoggle: () => this.#turn([]) },
      h('summary', {}, 'History'), this.note, this.list, h('p', { class: 'actions' }, this.newer, this.older));
    this.refresh = steady(() => this.#read().catch((error) => {
      write(this.note, error instanceof Problem ? error.message : 'The history could not be loaded.');
    }));
  }

  /** show turns to another item. */
  show(path) {
    this.#path = path;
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
    this.list.replaceChildren(...changes.map(entry));
    set(this.older, 'disabled', !next);
    const empty = pages.length ? ' There are no older changes.' : ' This item has not changed since then.';
    write(this.note, `This node retains changes since revision ${oldest}.` + (changes.length ? '' : empty));
  }
}

function entry({ revision, reasons, changes, omitted = 0 }) {
  const parts = changes.slice(0, shownDifferences).map((change) => h('div', {},
    h('span', { class: 'key' }, shownPath(parsePath(change.path))), ' ',
    'old' in change && h('del', {}, cut(change.old)), ' ', 'new' in change ? h('ins', {}, cut(change.new)) : h('em', {}, 'removed')));
  const more = changes.length - parts.length + omitted;
  return h('li', {}, h('b', {}, `revision ${revision}`), ` ${reasons.join(', ')}`, ...parts,
    more > 0 && h('div', {}, `${count(more, 'difference')} not shown`));
}

const cut = (value) => {
  const text = brief(value);
  return text.length > 120 ? text.slice(0, 119) + '…' : text;
};
