// Tables of plain text.
import { h, set, write } from './dom.js';

/** fill updates a table's cells in place, which keeps the user's selection. */
export function fill(id, rows) {
  const { tHead, tBodies: [body] } = document.getElementById(id);
  const newRow = () => h('tr', {}, ...[...tHead.rows[0].cells].map((heading, i) => (i ? h('td', { class: heading.className }) : h('th', { scope: 'row' }))));
  while (body.rows.length > rows.length) body.deleteRow(-1);
  rows.forEach((texts, i) => {
    const row = body.rows[i] ?? body.appendChild(newRow());
    texts.forEach((text, column) => {
      write(row.cells[column], text);
      set(row.cells[column], 'hidden', tHead.rows[0].cells[column].hidden);
    });
  });
}
