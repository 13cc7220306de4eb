// One item: its value, its metadata, and what has become of it so far.
import { AddForm } from './add.js';
import { Problem, get, post } from './api.js';
import { bytes, count, format, h, set, write } from './dom.js';
import { EditForm, discardConfirmed } from './edit.js';
import { History } from './history.js';
import { showLines, showValue } from './lines.js';
import { steady } from './live.js';
import { pathText, shownKey, shownPath } from './text.js';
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
  #path;
  /** modified is the revision of the value that is shown. */
  #modified;
  #whole = false;
  #forms = [];

  constructor(element, { go, watch, edit }) {
    Object.assign(this, { element, go, edit });
    this.trail = h('nav', { 'aria-label': 'Path' });
    this.facts = h('p', { class: 'facts' });
    this.ttl = h('p', { class: 'ttl' });
    this.value = h('pre', { tabindex: '0', role: 'region', 'aria-label': 'Value' });
    this.all = h('button', { type: 'button', hidden: true, onclick: () => this.#showAll() });
    this.history = new History(edit);
    element.append(
      h('h2', { id: 'item-title' }, 'Item'), this.trail, this.facts, this.ttl,
      h('p', { class: 'actions' },
        h('button', { type: 'button', onclick: () => navigator.clipboard?.writeText(shownPath(this.#path)) }, 'Copy path'),
        h('button', { type: 'button', onclick: () => watch(this.#path) }, 'Add to watch list')),
      this.value, this.all, this.history.element);
    this.refresh = steady(() => this.#look().catch((error) => {
      this.#modified = undefined;
      if (!(error instanceof Problem)) throw error;
      write(this.facts, error.message);
    }));
    this.show([]);
  }

  get path() { return this.#path; }

  /** hasDraft reports whether a form has input that is not saved. */
  get hasDraft() { return this.#forms.some((form) => form.hasDraft); }

  /** mayShow reports whether the view may turn to a path. If that would drop a draft, it asks the user. */
  async mayShow(path) {
    return this.#shows(path) || !this.hasDraft || discardConfirmed(this.#path);
  }

  #shows(path) { return this.#path !== undefined && pathText(path) === pathText(this.#path); }

  /** show turns to an item, and drops the drafts for any other. */
  show(path) {
    if (this.#shows(path)) return this.refresh();
    this.#path = path;
    this.#clear();
    this.#forms = this.#newForms();
    const step = (keys, text) => h('button', { type: 'button', onclick: () => this.go(keys) }, text);
    this.trail.replaceChildren(step([], 'root'), ...path.map((key, i) => step(path.slice(0, i + 1), shownKey(key))));
    this.history.show(path);
    return this.refresh();
  }

  /** forget removes all that was read from the view. A draft is kept, and returns when the item has been read again. */
  forget() {
    this.#path = [...this.#path]; // discards the reads in progress
    this.#clear();
    write(this.facts, '');
    this.#forms = this.#newForms().map((form, i) => (this.#forms[i].hasDraft || this.#forms[i].submitter.busy ? this.#forms[i] : form));
    this.history.show(this.#path);
  }

  #newForms() { return this.edit ? [new AddForm(this.#path), new EditForm(this.#path, () => this.#reread())] : []; }

  #clear() {
    this.#modified = undefined;
    this.#whole = false;
    for (const form of this.#forms) form.element.remove();
    set(this.all, 'hidden', true);
    write(this.all, '');
    this.value.replaceChildren();
    showTTL(this.ttl, undefined);
  }

  #showAll() {
    this.#whole = true;
    this.value.replaceChildren(); // otherwise every line would be marked as new
    this.#reread();
  }

  #reread() {
    this.#modified = undefined;
    this.refresh();
  }

  async #look() {
    const path = this.#path;
    const { revision, exists, item } = await get('v1/children', { path: pathText(path), limit: 0 });
    const memory = exists && await storedMemory(path, item);
    if (path !== this.#path) return;
    showTTL(this.ttl, item);
    if (exists) write(this.facts, factsOf(item, memory));
    if (exists && item.modified === this.#modified) {
      if (this.history.showsArray) this.history.recheck(); // another element may have changed
      return;
    }
    if (item?.modified !== this.#modified) this.history.changed();
    else this.history.recheck(); // a missing item has no revision, and may have existed since the last look
    this.#modified = item?.modified;
    set(this.element, 'data-gone', !exists);
    const large = exists && (item.items > shown || (item.items > 0 && item.memory > shownMemory)) && !this.#whole;
    set(this.all, 'hidden', !large);
    if (large) write(this.all, `Show all ${format(item.items)} items`);
    if (!exists) write(this.facts, 'This item does not exist.');
    const read = exists && !large ? await post('v1/query', JSON.stringify({ path })) : { revision };
    if (path !== this.#path) return;
    // The revision is that of the value, so that a save cannot overwrite a change that the user has not seen.
    const state = { kind: item?.kind, items: item?.items, revision: read.revision, value: read.exists ? read.result : undefined };
    try {
      if (read.exists) showValue(this.value, state.value);
      else if (large) showLines(this.value, 'This item is large. Expand it in the tree to browse it.');
      else this.value.replaceChildren();
    } catch (error) {
      showLines(this.value, `The value cannot be shown: ${error.message}`); // it is not read again until it changes
    }
    this.all.after(...this.#forms.map((form) => form.element).filter((element) => !element.isConnected));
    for (const form of this.#forms) form.update(state);
  }
}
