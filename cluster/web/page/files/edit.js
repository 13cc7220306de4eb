// The form that replaces or removes an item. The cluster rejects either if another client has modified the item meanwhile.
import { confirmed } from './confirm.js';
import { count, format, h, set, write } from './dom.js';
import { ValueField, maxLines } from './field.js';
import { Submitter } from './submit.js';
import { shorten, shownPath } from './text.js';

const namedRemovals = 5;

/** EditForm edits the item at a path. */
export class EditForm {
  /** latest is the item's latest state, and base is the state from which the draft started. */
  #latest;
  #base;
  /** json is the value of base as the field had it, or undefined if the field has no value. */
  #json;

  constructor(path) {
    this.path = path;
    this.field = new ValueField('New value');
    this.submitter = new Submitter();
    this.note = h('p', { class: 'note' });
    const button = (label, action, style) => h('button', { type: 'button', class: style, onclick: () => this.submitter.busy || action() }, label);
    this.save = button('Save', () => this.#save(), 'main');
    this.reload = button('Reload', () => this.#reload());
    this.remove = button('Remove…', () => this.#remove());
    this.element = h('details', { class: 'edit', hidden: true, ontoggle: () => this.element.open && !this.hasDraft && this.#begin() },
      h('summary', {}, 'Edit'), this.note, this.field.element, h('p', { class: 'actions' }, this.save, this.reload, this.remove), this.submitter.element);
  }

  /** hasDraft reports whether the form has input that is not saved. */
  get hasDraft() { return this.#json !== undefined && this.field.json !== this.#json; }

  /** update takes the item's latest state. A value that is already in the field stays. */
  update(state) {
    if (state.revision < this.#latest?.revision) return; // it was read before the last save
    this.#latest = state;
    set(this.element, 'hidden', !this.path.length || (!state.kind && !this.element.open && !this.hasDraft)); // the root cannot be replaced
    if (this.element.open && this.#json === undefined) this.#load(state);
  }

  #begin() {
    this.#load(this.#latest);
    this.submitter.say('faint', '');
  }

  #load(state) {
    const tooLarge = state.items > maxLines; // each descendant takes at least one line
    const editable = state.value !== undefined && !tooLarge;
    this.#base = state;
    if (editable) this.field.load(state.value);
    this.#json = editable ? this.field.json : undefined;
    for (const part of [this.field.element, this.save, this.reload]) set(part, 'hidden', !editable);
    set(this.remove, 'hidden', !state.kind);
    const whole = tooLarge ? 'This item is too large to edit as a whole.' : 'To edit the whole item, show all of it first.';
    write(this.note, editable || !state.kind ? '' : `${whole} To edit a child, select it in the tree.`);
  }

  async #reload() {
    if (!this.hasDraft || await discardConfirmed(this.path)) this.#begin();
  }

  async #save() {
    const [base, json] = [this.#base, this.field.json];
    const value = this.submitter.parse(json);
    if (value === undefined) return;
    const removed = [...removedPaths(base.value, value, this.path)];
    if (removed.length && !await removalConfirmed(this.path, removed)) return;
    const response = await this.submitter.send({ operation: 'replace', path: this.path, json, since: base.revision });
    if (!response) return;
    this.#base = { ...base, revision: response.revision, value };
    this.#json = json;
    this.update(this.#base); // a reload must not bring back the previous value
    this.submitter.say('good', `Saved at revision ${response.revision}.`);
  }

  async #remove() {
    const { revision, value } = this.#base;
    const items = value === undefined ? this.#base.items : descendantsOf(value);
    const effect = items ? `This also removes its ${count(items, 'descendant')}.` : 'It has no descendants.';
    if (!await confirmed({ question: `Remove ${shownPath(this.path)}?`, effect, verb: 'Remove' })) return;
    const response = await this.submitter.send({ operation: 'remove', path: this.path, since: revision });
    if (!response) return;
    this.#load({});
    this.submitter.say('good', `Removed at revision ${response.revision}.`);
  }
}

/** discardConfirmed asks the user whether to drop the draft for the item at a path. */
export const discardConfirmed = (path) =>
  confirmed({ question: 'Discard your draft?', effect: `What you entered for ${path.length ? shownPath(path) : 'the root'} is not saved.`, verb: 'Discard' });

function removalConfirmed(path, removed) {
  const names = removed.slice(0, namedRemovals).map((child) => shorten(shownPath(child))).join(', ');
  const more = removed.length > namedRemovals ? ` and ${format(removed.length - namedRemovals)} more` : '';
  return confirmed({
    question: `Remove ${count(removed.length, 'item')} from ${shownPath(path)}?`,
    effect: `Saving replaces the whole value, and the new value lacks ${names}${more}.`,
    verb: 'Save and remove',
  });
}

/** childrenOf returns the children of a parsed value by key. Bytes and links, which have the key "_", are leaves, as are exact numbers. */
function childrenOf(value) {
  const isObject = value !== null && Object.getPrototypeOf(value) === Object.prototype && !Object.hasOwn(value, '_');
  return new Map(isObject || Array.isArray(value) ? Object.entries(value) : []);
}

const descendantsOf = (value) => [...childrenOf(value).values()].reduce((sum, child) => sum + 1 + descendantsOf(child), 0);

/** removedPaths yields the paths of the topmost items that exist in the value before, but not in the value after. */
function* removedPaths(before, after, path) {
  const kept = childrenOf(after);
  for (const [key, child] of childrenOf(before)) {
    if (kept.has(key)) yield* removedPaths(child, kept.get(key), [...path, key]);
    else yield [...path, key];
  }
}
