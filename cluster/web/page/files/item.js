// One item: its value, its metadata, and what has become of it so far.
import { Problem, get, post } from './api.js';
import { bytes, count, format, h, set, showLines, write } from './dom.js';
import { editor } from './edit.js';
import { History } from './history.js';
import { steady } from './live.js';
import { pathText, pretty, shownKey, shownPath } from './text.js';
import { showTTL } from './ttl.js';

// More than this is shown when it is asked for.
const [shown, shownMemory] = [2000, 4 << 20];

/**
 * storedMemory returns the size that the tree shows. item.memory is what the item would take alone, but a small item takes less while it
 * is packed with its siblings. The root and large items are never packed into a parent.
 */
async function storedMemory(path, item) {
  if (!path.length || !item.memory || item.items > shown) return item.memory;
  return (await get('v1/sizes', { path: pathText(path), limit: 1 }).catch(() => item)).memory;
}

const factsOf = (item, memory) => [item.kind, item.items && count(item.items, 'descendant'), memory && `${bytes(memory)} of memory`,
  `created at revision ${item.created}`, `modified at ${item.modified}`, `version ${format(item.version)}`].filter(Boolean).join(' · ');

/** Item is the view of the item that was chosen. */
export class Item {
  #path = [];
  #modified;
  #whole = false;

  constructor(element, { go, watch, edit }) {
    Object.assign(this, { element, go });
    this.trail = h('nav', { 'aria-label': 'Path' });
    this.facts = h('p', { class: 'facts' });
    this.ttl = h('p', { class: 'ttl' });
    this.value = h('pre', { tabindex: '0', role: 'region', 'aria-label': 'Value' });
    this.all = h('button', { type: 'button', hidden: true, onclick: () => { this.#whole = true; this.#modified = undefined; this.refresh(); } });
    this.history = new History(edit);
    element.append(
      h('h2', { id: 'item-title' }, 'Item'), this.trail, this.facts, this.ttl,
      h('p', { class: 'actions' },
        h('button', { type: 'button', onclick: () => navigator.clipboard?.writeText(shownPath(this.#path)) }, 'Copy path'),
        h('button', { type: 'button', onclick: () => watch(this.#path) }, 'Add to watch list')),
      this.value, this.all);
    if (edit) {
      this.editor = editor(() => ({ path: this.#path, modified: this.#modified, text: this.value.textContent }));
      element.append(this.editor);
    }
    element.append(this.history.element);
    this.refresh = steady(() => this.#look().catch((error) => {
      this.#modified = undefined; // so that it is looked at again
      if (error instanceof Problem) write(this.facts, error.message);
    }));
    this.show([]);
  }

  /** show turns to another item. */
  show(path) {
    this.#path = path;
    this.#modified = undefined;
    this.#whole = false;
    if (this.editor) this.editor.open = false; // what it has is of another item
    const step = (keys, text) => h('button', { type: 'button', onclick: () => this.go(keys) }, text);
    this.trail.replaceChildren(step([], 'root'), ...path.map((key, i) => step(path.slice(0, i + 1), shownKey(key))));
    write(this.value, '');
    showTTL(this.ttl, undefined);
    this.history.show(path);
    return this.refresh();
  }

  async #look() {
    const path = this.#path;
    const { exists, item } = await get('v1/children', { path: pathText(path), limit: 0 });
    const memory = exists && await storedMemory(path, item);
    if (path !== this.#path) return;
    showTTL(this.ttl, item);
    if (exists) write(this.facts, factsOf(item, memory));
    if (exists && item.modified === this.#modified) return;
    if (item?.modified !== this.#modified) this.history.changed();
    this.#modified = item?.modified;
    set(this.element, 'data-gone', !exists);
    if (!exists) {
      write(this.facts, 'This item does not exist.');
      write(this.value, '');
      return;
    }
    const large = (item.items > shown || (item.items > 0 && item.memory > shownMemory)) && !this.#whole;
    set(this.all, 'hidden', !large);
    write(this.all, `Show all ${format(item.items)} items`);
    const value = large ? 'This item is large. Expand it in the tree to browse it.' : pretty((await post('v1/query', `{"path":${JSON.stringify(path)}}`)).result);
    if (path === this.#path) showLines(this.value, value);
  }
}
