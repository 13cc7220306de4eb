// The live tree. Of each open item a window of children is in the page, which
// moves on as one looks: an item with a million of them opens as fast as any.
import { get, pause } from './api.js';
import { arrange, bytes, count, flash, format, h, set, write } from './dom.js';
import { steady } from './live.js';
import { restAfter } from './poll.js';
import { brief, pathText, shownKey } from './text.js';
import { hasTTL, showTTL } from './ttl.js';

const [page, most] = [100, 500];

/** Branch is a list of the children of one open item. */
class Branch {
  offset = 0;
  count = page;
  total = 0;
  rows = new Map();
  /** moves counts the moves of the window, so that a response for an earlier position is not shown. */
  #moves = 0;

  constructor(tree, path, list) {
    Object.assign(this, { tree, path, list });
    this.earlier = this.#more(-page);
    this.later = this.#more(page);
    list.append(this.earlier, this.later);
  }

  /** refresh shows what is there now, here and in what is open beneath. */
  async refresh() {
    const moves = this.#moves;
    const anchor = this.offset > 0 ? this.list.querySelector('[data-key]')?.dataset.key : undefined;
    const at = anchor === undefined ? { offset: this.offset } : { from: anchor };
    const { ranked } = this.tree;
    const answer = await (ranked ? largest(this.path, this.count) : get('v1/children', { path: pathText(this.path), limit: this.count, ...at }));
    if (ranked !== this.tree.ranked) return;
    if (moves !== this.#moves) return this.refresh();
    // A list that the user has just opened or ranked may displace the selected row. Other clients' writes may not.
    const live = this.rows.size > 0 && !ranked && !this.ranked;
    const changed = this.#showAround(live ? this.tree.selectedInSight() : undefined, answer);
    await Promise.all(changed.map((row) => row.branch?.refresh()));
  }

  /** showAround is like show, and keeps the element anchor, if there is one, where it is on the screen. */
  #showAround(anchor, answer) {
    const before = anchor?.getBoundingClientRect().top;
    const changed = this.#show(answer);
    if (anchor?.isConnected) this.tree.element.scrollTop += anchor.getBoundingClientRect().top - before;
    return changed;
  }

  #show({ item, offset, children }) {
    this.total = item?.length ?? 0;
    this.offset = offset;
    const keys = new Set(children.map((child) => child.key));
    for (const [key, row] of this.rows) if (!keys.has(key)) this.#drop(key, row);
    const changed = [];
    const { ranked } = this.tree;
    const elements = children.map((child, i) => {
      const row = this.rows.get(child.key) ?? this.#row(child);
      const modified = row.update(child, offset + i + 1, item);
      if (modified || ranked || ranked !== this.ranked || (row.branch && hasTTL(row.branch.list))) changed.push(row);
      return row.element;
    });
    this.ranked = ranked;
    arrange(this.list, [this.earlier, ...elements, this.later]);
    this.#tellMore(this.earlier, offset, 'before');
    this.#tellMore(this.later, this.total - offset - children.length, ranked ? 'smaller' : 'more');
    return changed;
  }

  #row(child) {
    const row = new Row(this.tree, [...this.path, child.key]);
    this.rows.set(child.key, row);
    return row;
  }

  #drop(key, row) {
    if (row.element.contains(document.activeElement)) this.tree.focus(row.element.parentElement.closest('li') ?? this.tree.element.querySelector('[data-key]'));
    row.element.remove();
    this.rows.delete(key);
  }

  #more(by) {
    const load = () => this.move(by);
    const element = h('li', { role: 'treeitem', tabindex: '-1', class: 'more', hidden: true, onclick: (event) => { event.stopPropagation(); load(); } });
    this.tree.sight.observe(element);
    element.load = load;
    element.seen = () => this.move(by, () => !this.tree.wouldDisplace(element, by));
    return element;
  }

  #tellMore(element, n, word) {
    if (n <= 0 && element === document.activeElement) this.tree.focus(element === this.later ? element.previousSibling : element.nextSibling);
    set(element, 'hidden', n <= 0);
    write(element, `${format(n)} ${word}`);
    // An element that stays in sight would not be told of again.
    this.tree.sight.unobserve(element);
    if (n > 0) this.tree.sight.observe(element);
  }

  /**
   * move lets the window grow to one side, and at its greatest size go there. The rows that it has stay where they are.
   * It does nothing unless allowed returns true, both before and after the request.
   */
  async move(by, allowed = () => true) {
    if (this.moving || !allowed()) return;
    if (this.tree.ranked) return this.#grow();
    this.moving = true;
    const moves = this.#moves;
    const grown = Math.min(this.count + page, most);
    const offset = by < 0 ? Math.max(0, this.offset + by) : this.offset + this.count + page - grown;
    const answer = await get('v1/children', { path: pathText(this.path), offset, limit: grown }).finally(() => { this.moving = false; });
    if (this.tree.ranked || moves !== this.#moves || !allowed()) return;
    const rows = this.list.querySelectorAll(':scope > [data-key]');
    this.#moves++;
    this.count = grown;
    this.#showAround(rows[by < 0 ? 0 : rows.length - 1], answer);
  }

  /** grow lists more of the largest children. A ranking has no offsets, so its window cannot slide. */
  async #grow() {
    if (this.count === most) return;
    this.count += page;
    this.moving = true;
    await this.refresh().finally(() => { this.moving = false; });
  }

  /** around brings a child into the window, with some before it. */
  async around(key) {
    if (this.rows.has(key)) return;
    if (this.tree.ranked) return this.refresh();
    const path = pathText(this.path);
    const { offset } = await get('v1/children', { path, from: key, limit: 0 });
    const limit = offset < page ? this.count : Math.max(this.count, 2 * page);
    const answer = await get('v1/children', { path, offset: Math.max(0, offset - page), limit });
    if (this.tree.ranked) return;
    this.#moves++;
    this.count = limit;
    await Promise.all(this.#show(answer).map((row) => row.branch?.refresh()));
  }
}

/** largest lists the largest children of an item in the form of /v1/children. Their entries have no kind, value or revision. */
async function largest(path, limit) {
  const { memory, children = [], omitted = 0 } = await get('v1/sizes', { path: pathText(path), limit }).catch((error) => {
    if (error.code !== 'not_found') throw error;
    return {};
  });
  return { item: { memory, length: children.length + omitted }, offset: 0, children };
}

/** Row is one item with what is open beneath it. */
class Row {
  constructor(tree, path) {
    Object.assign(this, { tree, path });
    this.name = h('span', { class: 'key' });
    this.value = h('span', { class: 'value' });
    this.ttl = h('span', { class: 'ttl' });
    this.memory = h('span', { class: 'memory', title: 'Estimated memory, including descendants' });
    const toggle = (event) => { event.stopPropagation(); this.toggle(); };
    this.line = h('div', { class: 'row' }, h('span', { class: 'toggle', 'aria-hidden': 'true', onclick: toggle }), this.name, this.value, this.ttl, this.memory);
    this.element = h('li', { role: 'treeitem', tabindex: '-1', 'data-key': path.at(-1), 'aria-level': path.length }, this.line);
    this.element.row = this;
    write(this.name, shownKey(path.at(-1)));
  }

  /** update shows what the item is now, and returns whether anything in it has changed. */
  update(entry, place, parent) {
    const known = this.modified;
    this.modified = entry.modified;
    this.entry = entry;
    set(this.element, 'aria-posinset', place);
    set(this.element, 'aria-setsize', parent.length);
    const opens = entry.items > 0;
    set(this.element, 'aria-expanded', opens || this.branch ? String(!!this.branch) : undefined);
    set(this.value, 'data-kind', entry.kind);
    write(this.value, entry.kind ? summary(entry) : opens ? count(entry.items, 'descendant') : '');
    write(this.memory, entry.memory ? bytes(entry.memory) : '');
    this.memory.style.setProperty('--share', `${Math.round(100 * entry.memory / parent.memory)}%`);
    showTTL(this.ttl, entry);
    if (known === undefined || entry.modified === undefined || known === entry.modified) return false;
    flash(this.value);
    return true;
  }

  /** toggle opens or closes the item. */
  async toggle(open = !this.branch) {
    if (!this.element.hasAttribute('aria-expanded') || open === !!this.branch) return;
    if (!open) {
      this.branch.list.remove();
      this.branch = undefined;
    } else {
      const list = h('ul', { role: 'group' });
      this.element.append(list);
      this.branch = new Branch(this.tree, this.path, list);
    }
    set(this.element, 'aria-expanded', String(open));
    if (open) await this.branch.refresh();
  }
}

/** summary is what an item is, in a few words. */
export function summary(entry) {
  if (entry.value !== undefined) return brief(entry.value);
  if (entry.kind === 'string' || entry.kind === 'bytes') return `${entry.kind} of ${count(entry.length, 'byte')}`;
  return entry.kind === 'array' ? `array of ${format(entry.length)}` : count(entry.length, 'item');
}

/** Tree is the whole view. select is called with the path of the item that the user chooses, and resolves to whether it accepts the choice. */
export class Tree {
  ranked = false;
  /** jumps is the number of calls of reveal in progress. */
  #jumps = 0;

  constructor(element, select) {
    Object.assign(this, { element, select });
    this.sight = new IntersectionObserver((seen) => seen.forEach(({ target, isIntersecting }) => isIntersecting && target.seen()),
      { root: element, rootMargin: '200px' });
    this.base([]);
    this.refresh = steady(async () => {
      await this.revealing; // a refresh would move the windows back
      const began = performance.now();
      await this.root.refresh();
      this.#reachable();
      if (this.ranked) await pause(restAfter(began)); // a ranking makes the node visit every child
    });
    element.addEventListener('click', ({ target }) => this.#choose(target.closest('li')));
    element.addEventListener('keydown', (event) => this.#key(event));
  }

  /** rank lists children largest first, or in the order of their keys. */
  async rank(ranked) {
    this.ranked = ranked;
    set(this.element, 'data-ranked', ranked);
    await this.root.refresh();
    this.#reachable();
  }

  /** base lets the tree begin with the children of an item. */
  base(path) {
    this.element.replaceChildren();
    this.root = new Branch(this, path, this.element);
  }

  /** reveal expands the ancestors of an item and marks it as selected, if it exists. It supersedes earlier calls. */
  reveal(path) {
    this.wanted = path;
    this.#mark(undefined);
    this.#jumps++;
    const done = Promise.resolve(this.revealing).then(() => this.#expand(path)).finally(() => this.#jumps--);
    this.revealing = done.catch(() => {});
    return done;
  }

  async #expand(path) {
    let branch = this.root;
    let row;
    for (const key of path.slice(this.root.path.length)) {
      await row?.toggle(true);
      if (row) branch = row.branch;
      if (!branch || path !== this.wanted) return;
      await branch.around(key);
      row = branch.rows.get(key);
      if (!row) return;
    }
    if (path !== this.wanted) return;
    if (row) this.element.scrollTop += row.line.getBoundingClientRect().top - this.element.getBoundingClientRect().top - this.element.clientHeight / 2;
    this.#mark(row?.element);
  }

  /** selectedInSight returns the line of the selected row, unless it is scrolled out of the tree's box. */
  selectedInSight() {
    const line = this.element.querySelector('[aria-selected]')?.row.line;
    if (!line) return undefined;
    const [{ top, bottom }, box] = [line.getBoundingClientRect(), this.element.getBoundingClientRect()];
    return bottom > box.top && top < box.bottom ? line : undefined;
  }

  /**
   * wouldDisplace reports whether loading rows at one end of a list could push the selected row out of sight. New rows push away
   * what lies beyond that end: the rows below it if by is positive, and otherwise the rows above it.
   */
  wouldDisplace(end, by) {
    if (this.#jumps > 0) return true;
    const line = this.selectedInSight();
    return !!line && !!(end.compareDocumentPosition(line) & (by > 0 ? Node.DOCUMENT_POSITION_FOLLOWING : Node.DOCUMENT_POSITION_PRECEDING));
  }

  async #choose(element) {
    if (!element?.row || !await this.select(element.row.path)) return;
    this.wanted = element.row.path;
    this.#mark(element);
  }

  #mark(element) {
    this.element.querySelector('[aria-selected]')?.removeAttribute('aria-selected');
    if (!element) return;
    set(element, 'aria-selected', 'true');
    this.focus(element);
  }

  focus(element) {
    if (!element) return;
    this.element.querySelector('[tabindex="0"]')?.setAttribute('tabindex', '-1');
    element.setAttribute('tabindex', '0');
    element.focus({ preventScroll: true });
    (element.row?.line ?? element).scrollIntoView({ block: 'nearest' });
  }

  /** reachable sees to it that the tab key leads into the tree. */
  #reachable() {
    if (!this.element.querySelector('[tabindex="0"]')) this.element.querySelector('[data-key]')?.setAttribute('tabindex', '0');
  }

  #key(event) {
    const at = event.target.closest('li');
    if (!at || event.altKey || event.ctrlKey || event.metaKey) return;
    const all = [...this.element.querySelectorAll('li:not([hidden])')];
    const place = all.indexOf(at);
    const actions = {
      ArrowDown: () => this.focus(all[place + 1]),
      ArrowUp: () => this.focus(all[place - 1]),
      ArrowRight: () => (at.row?.branch ? this.focus(all[place + 1]) : at.row?.toggle(true)),
      ArrowLeft: () => (at.row?.branch ? at.row.toggle(false) : this.focus(at.parentElement.closest('li'))),
      Home: () => this.focus(all[0]),
      End: () => this.focus(all.at(-1)),
      Enter: () => (at.load ? at.load() : this.#choose(at)),
      ' ': () => (at.load ? at.load() : this.#choose(at)),
    };
    if (!actions[event.key]) return;
    event.preventDefault();
    actions[event.key]();
  }
}
