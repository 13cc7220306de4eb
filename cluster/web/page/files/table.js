// Tables that update in place, and the controls that filter and page them.
import { arrange, format, h, set, write } from './dom.js';
import { firstLine, visible } from './text.js';

/**
 * Table shows one row for each record. A row keeps its elements while its record is listed, so an update preserves the focus
 * and the text selection. A column has a name and optionally a style (its cells' class), and either text(record) or
 * draw(cell, record). Its tone(record) returns "good", "warn", "bad" or "faint". Columns that are false are left out.
 * A column with folded: true shows the first line of its text, and the whole text on request.
 */
export class Table {
  #rows = new Map();

  constructor(label, keyOf, columns) {
    this.keyOf = keyOf;
    this.columns = columns.filter(Boolean);
    this.body = h('tbody');
    this.table = h('table', { hidden: true },
      h('thead', {}, h('tr', {}, ...this.columns.map(({ name, style }) => h('th', { class: style }, name)))), this.body);
    this.empty = h('p', { class: 'empty' }, 'Loading…');
    this.element = h('div', { class: 'records', role: 'group', 'aria-label': label, tabindex: '-1' }, this.table, this.empty);
  }

  /** show replaces the records. The table shows the text empty if there are none. */
  show(records, empty) {
    const focused = this.element.contains(document.activeElement);
    this.#rows = new Map(records.map((record) => [this.keyOf(record), this.#row(record)]));
    arrange(this.body, [...this.#rows.values()]);
    set(this.table, 'hidden', !records.length);
    write(this.empty, records.length ? '' : empty);
    // The focus must not move to another row, where the next key press would act on the wrong record.
    if (focused && !this.element.contains(document.activeElement)) this.element.focus({ preventScroll: true });
  }

  #row(record) {
    const row = this.#rows.get(this.keyOf(record)) ??
      h('tr', {}, ...this.columns.map(({ name, style }, i) => (i ? h('td', { class: style, 'data-name': name }) : h('th', { class: style, scope: 'row' }))));
    this.columns.forEach(({ text, draw, tone, folded }, i) => {
      const cell = row.cells[i];
      if (draw) return draw(cell, record);
      const words = text(record);
      if (folded) fold(cell, words || '–');
      else write(cell, visible(words || '–'));
      set(cell, 'data-tone', words ? tone?.(record) : 'faint');
    });
    return row;
  }
}

/** fold shows a text in a cell. A text that the user has opened stays open through updates. */
function fold(cell, text) {
  const first = firstLine(text);
  if (first === text.trim()) {
    write(cell, visible(first));
    return;
  }
  if (!cell.firstElementChild) cell.replaceChildren(h('details', {}, h('summary'), h('pre', { tabindex: '0' })));
  const [summary, whole] = cell.firstElementChild.children;
  write(summary, visible(first));
  write(whole, visible(text.replaceAll('\r\n', '\n').replaceAll('\t', '  '), '\n'));
}

/** countColumn returns a column of numbers. Those above 0 have the given tone. */
export const countColumn = (name, value, tone) =>
  ({ name, style: 'number', text: (record) => format(value(record)), tone: (record) => (value(record) ? tone : 'faint') });

/** Pager holds the cursors of a listing. It calls turned when the user selects another page. */
export class Pager {
  #cursors = [];
  #next;

  constructor(turned) {
    // A button with the attribute "disabled" would lose the focus.
    const button = (label, turn) => h('button', { type: 'button', 'data-repeats': true, onclick: ({ target }) => {
      if (target.ariaDisabled === 'true') return;
      turn();
      this.show(undefined);
      turned();
    } }, label);
    this.element = h('div', { class: 'pager', hidden: true },
      button('Previous', () => this.#cursors.pop()), h('span', { role: 'status' }), button('Next', () => this.#cursors.push(this.#next)));
  }

  /** after is the cursor of the current page, and is undefined on the first. */
  get after() { return this.#cursors.at(-1); }

  /** show takes the cursor of the next page, if there is one. */
  show(next) {
    this.#next = next;
    const [back, number, forward] = this.element.children;
    set(back, 'aria-disabled', String(!this.after));
    write(number, `Page ${format(this.#cursors.length + 1)}`);
    set(forward, 'aria-disabled', String(!next));
    set(this.element, 'hidden', !this.after && !next && !this.element.contains(document.activeElement));
  }

  reset() {
    this.#cursors = [];
    this.show(undefined);
  }
}

/** choices returns a group of buttons for pairs of a value and a label. A click calls chosen with the value. */
export const choices = (label, pairs, chosen) => h('div', { class: 'choices', role: 'group', 'aria-label': label },
  ...pairs.map(([value, text]) => h('button', { type: 'button', value, onclick: () => chosen(value) }, text)));

/** markChoice shows which button of a group is selected. */
export function markChoice(group, value) {
  for (const button of group.children) set(button, 'aria-pressed', String(button.value === value));
}
