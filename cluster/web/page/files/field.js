// The field in which the user writes a value, as JSON or as the lines of a string.
import { h, set, write } from './dom.js';
import { choices, markChoice } from './table.js';
import { hasLines, pretty } from './text.js';

/** maxLines is the most lines that a field should be given. A textarea with more blocks the page for many seconds. */
export const maxLines = 65_000;

// A textarea turns every CRLF and CR into LF. Each of these forms holds a string in it without that loss.
const lf = { note: 'Lines end with LF.', encode: (text) => text, decode: (text) => text };
const crlf = { note: 'Lines end with CRLF.', encode: (text) => text.replaceAll('\r\n', '\n'), decode: (text) => text.replaceAll('\n', '\r\n') };
const mixed = { note: '␍ stands for a carriage return.', encode: (text) => text.replaceAll('\r', '␍'), decode: (text) => text.replaceAll('␍', '\r') };

/** formOf returns the first form that preserves a string, or undefined if only JSON does. */
const formOf = (text) => [lf, crlf, mixed].find(({ encode, decode }) => !encode(text).includes('\r') && decode(encode(text)) === text);

/** stringIn returns the string that a JSON text denotes, or undefined if it denotes none. */
function stringIn(json) {
  try {
    const value = JSON.parse(json);
    return typeof value === 'string' ? value : undefined;
  } catch {
    return undefined;
  }
}

/** ValueField is a textarea with a choice between JSON and text. It starts empty, for a new value. */
export class ValueField {
  /** form is how the textarea holds a string. It is undefined while the textarea holds JSON. */
  #form;
  #loaded = false;

  constructor(label) {
    this.area = h('textarea', { rows: 8, spellcheck: 'false', autocapitalize: 'off', 'aria-label': label });
    this.formats = choices('Format', [['json', 'JSON'], ['text', 'Text']], (format) => this.#choose(format));
    this.note = h('span', { class: 'note', role: 'status' });
    this.bar = h('div', { class: 'bar' }, this.formats, this.note);
    this.element = h('div', { class: 'field' }, this.bar, this.area);
    this.#use(undefined);
  }

  /** json is the content as JSON, which may be malformed. */
  get json() { return this.#form ? pretty(this.#form.decode(this.area.value)) : this.area.value; }

  /** load replaces the content with a stored value. */
  load(value) {
    this.#loaded = true;
    set(this.bar, 'hidden', typeof value !== 'string');
    const asText = hasLines(value) && value.split('\n').length <= maxLines;
    this.#show(value, asText ? formOf(value) : undefined);
  }

  /** choose converts a stored string to the other format. For a new value, it only selects how the input is read. */
  #choose(format) {
    if ((format === 'text') === !!this.#form) return;
    if (!this.#loaded) return this.#use(format === 'text' ? lf : undefined);
    const text = stringIn(this.json);
    if (format === 'json') return this.#show(text, undefined);
    if (text === undefined) return write(this.note, 'Only a JSON string can be edited as text.');
    const form = formOf(text);
    if (!form) return write(this.note, 'Only JSON preserves the carriage returns of this string.');
    this.#show(text, form);
  }

  #show(value, form) {
    this.area.value = form ? form.encode(value) : pretty(value);
    this.#use(form);
  }

  #use(form) {
    this.#form = form;
    markChoice(this.formats, form ? 'text' : 'json');
    write(this.note, form?.note ?? '');
  }
}
