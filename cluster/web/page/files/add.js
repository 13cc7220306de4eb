// The form that adds a child to an item. It never overwrites one.
import { h, set, write } from './dom.js';
import { ValueField } from './field.js';
import { Submitter } from './submit.js';
import { shownPath } from './text.js';

/** AddForm inserts a child below a path, or appends an element if the item is an array. */
export class AddForm {
  #appends = false;

  constructor(path) {
    this.path = path;
    this.key = h('input', { 'aria-label': 'Key of the new child', placeholder: 'Key', autocomplete: 'off', spellcheck: 'false', autocapitalize: 'off' });
    this.field = new ValueField('Value of the new child');
    this.submitter = new Submitter();
    this.title = h('summary');
    this.element = h('details', { class: 'add', hidden: true }, this.title,
      h('form', { onsubmit: (event) => { event.preventDefault(); this.#add(); } },
        this.key, this.field.element, h('p', { class: 'actions' }, h('button', { class: 'main' }, 'Add'))),
      this.submitter.element);
  }

  /** hasDraft reports whether the form has input that is not saved. */
  get hasDraft() { return this.key.value !== '' || this.field.area.value !== ''; }

  /** update takes the item's latest state. A draft keeps the form as it is. */
  update({ kind }) {
    if (this.hasDraft) return;
    this.#appends = kind === 'array';
    set(this.element, 'hidden', ![undefined, 'null', 'object', 'array'].includes(kind));
    set(this.key, 'hidden', this.#appends);
    write(this.title, this.#appends ? 'Add an element' : 'Add a child');
  }

  async #add() {
    const { submitter, field } = this;
    const [key, json, appends] = [this.key.value, field.json, this.#appends];
    if (submitter.busy) return;
    if (!appends && key === '') {
      this.key.focus();
      return submitter.say('bad', 'Enter the key of the new child.');
    }
    if (submitter.parse(json) === undefined) return;
    const response = await submitter.send({ operation: appends ? { append: this.path } : { insert: [...this.path, key] }, json });
    if (!response) return;
    submitter.say('good', `Added ${shownPath([...this.path, appends ? String(response.results[0]) : key])} at revision ${response.revision}.`);
    if (this.key.value === key && field.json === json) this.key.value = field.area.value = ''; // otherwise the user has begun the next child
  }
}
