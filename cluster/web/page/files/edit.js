// The form that replaces or removes an item. The cluster rejects either if the item has been modified meanwhile.
import { get } from './api.js';
import { isIndex } from './arrays.js';
import { confirmed } from './confirm.js';
import { count, format, h, set, write } from './dom.js';
import { ValueField, maxLines } from './field.js';
import { Submitter } from './submit.js';
import { pathText, shorten, shownPath } from './text.js';
import { childrenOf, descendantsOf } from './values.js';
import { causeOf, ownWritesAfter } from './writes.js';

const namedRemovals = 5;
// How much of an array is searched for lifetimes before an element is removed. A listing has at most 1,000 items.
const [checkedElements, checkedDepth] = [1000, 4];

const hasLifetime = (entry) => entry.ttl || entry.ephemeral || entry.dependent || entry.children?.some(hasLifetime);

/** EditForm edits the item at a path. */
export class EditForm {
  /** latest is the item's latest state, and base is the state from which the draft started. */
  #latest;
  #base;
  /** json is the value of base as the field had it, or undefined if the field has no value. */
  #json;
  /** wroteSince reports whether this tab may have written after base was read. */
  #wroteSince;

  /** reread makes the form's owner read the item and call update, even if the item is unmodified. */
  constructor(path, reread) {
    this.path = path;
    this.reread = reread;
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

  /** update takes the item's latest state. A value that is already in the field stays, unless it is no draft and the user's own write has outdated it. */
  update(state) {
    if (state.revision < this.#latest?.revision) return; // it was read before the last save
    this.#latest = state;
    set(this.element, 'hidden', !this.path.length || (!state.kind && !this.element.open && !this.hasDraft)); // the root cannot be replaced
    if (this.element.open && (this.#json === undefined || (!this.hasDraft && this.#wroteSince()))) this.#load(state);
  }

  #begin() {
    this.#load(this.#latest);
    this.submitter.say('faint', '');
  }

  #load(state) {
    const tooLarge = state.items > maxLines; // each descendant takes at least one line
    const editable = state.value !== undefined && !tooLarge;
    this.#base = state;
    this.#wroteSince = ownWritesAfter(state.revision);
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
    const response = await this.#send({ replace: this.path }, base.revision, { json });
    if (!response) return;
    this.#base = { ...base, revision: response.revision, value };
    this.#wroteSince = ownWritesAfter(response.revision);
    this.#json = json;
    this.update(this.#base); // a reload must not bring back the previous value
    this.submitter.say('good', `Saved at revision ${response.revision}.`);
  }

  async #remove() {
    const { revision, value } = this.#base;
    const items = value === undefined ? this.#base.items : descendantsOf(value);
    const removal = await this.#planRemoval();
    if (!removal) return;
    const effect = (items ? `This also removes its ${count(items, 'descendant')}.` : 'It has no descendants.') + removal.note;
    if (!await confirmed({ question: `Remove ${shownPath(this.path)}?`, effect, verb: 'Remove' })) return;
    const current = await this.#planRemoval(); // an array may have grown while the user was reading
    const response = current && await this.#send(current.operation, revision, { conditions: current.conditions });
    if (!response) return;
    this.#load(this.#latest.revision >= response.revision ? this.#latest : {}); // the next element may have moved here
    this.reread(); // an equal one does not modify the item
    this.submitter.say('good', `Removed at revision ${response.revision}.`);
  }

  /** planRemoval is like removalOf, but shows a failure and then returns undefined. */
  async #planRemoval() {
    try {
      return await removalOf(this.path);
    } catch (error) {
      this.submitter.say('bad', `Nothing was written. ${causeOf(error)}`);
      return undefined;
    }
  }

  /** send applies an operation if the item is unmodified since a revision. */
  #send(operation, since, { json, conditions = [] }) {
    const conflict = () => (this.#wroteSince() ? 'The item has changed since this form was loaded, possibly by your own change.' : 'The item was modified by another client.') +
      ' Reload it and try again.';
    return this.submitter.send({ operation, json, conditions: [{ unmodified: this.path, since }, ...conditions], conflict });
  }
}

/** removalOf returns the operation that removes an item, its conditions, and a note for the user. "remove" would turn an array into an object. */
async function removalOf(path) {
  const [parent, key] = [path.slice(0, -1), path.at(-1)];
  const plain = { operation: { remove: path }, note: '' };
  if (!parent.length || !isIndex(key)) return plain;
  try {
    const { revision, item } = await get('v1/children', { path: pathText(parent), limit: 0 });
    if (item?.kind !== 'array') return plain;
    const { children } = await get('v1/children', { path: pathText(parent), from: key, limit: checkedElements, depth: checkedDepth });
    if (children.some(hasLifetime)) return { ...plain, note: ' This leaves a gap in the array, because its elements have lifetimes, which cannot move up with them.' };
    // The index does not count gaps, so a gap that opens meanwhile would make it mean another element.
    return { operation: { 'remove-at': parent, index: Number(key) }, conditions: [{ 'item-unmodified': parent, since: revision }], note: ' The later elements of the array move up.' };
  } catch (error) {
    if (error.code !== 'forbidden') throw error;
    return { ...plain, note: ' You may not change its parent, so if that is an array, this leaves a gap.' };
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

/** removedPaths yields the paths of the topmost items that exist in the value before, but not in the value after. */
function* removedPaths(before, after, path) {
  const kept = childrenOf(after);
  for (const [key, child] of childrenOf(before)) {
    if (kept.has(key)) yield* removedPaths(child, kept.get(key), [...path, key]);
    else yield [...path, key];
  }
}
