// The watch list: items that stay in sight.
import { get } from './api.js';
import { flash, h, write } from './dom.js';
import { onChange, steady } from './live.js';
import { pathText, shownPath } from './text.js';
import { summary } from './tree.js';

const list = document.querySelector('#watched ul');
const watched = new Map(); // by the text of the path

/** watched makes the list work, and returns what adds to it. */
export function watchList(go) {
  const refresh = steady(() => Promise.all([...watched.values()].map(look)));
  onChange(refresh);
  return (path) => {
    const text = pathText(path);
    if (!watched.has(text)) watched.set(text, rowOf(path, text, go));
    refresh();
  };
}

function rowOf(path, text, go) {
  const value = h('span', { class: 'value' });
  const row = h('li', {},
    h('button', { type: 'button', onclick: () => go(path) }, h('span', { class: 'key' }, shownPath(path)), value),
    h('button', { type: 'button', class: 'remove', 'aria-label': `Remove ${shownPath(path)} from the watch list`, onclick: () => { row.remove(); watched.delete(text); } }, '×'));
  list.append(row);
  return { text, row, value };
}

async function look(entry) {
  const { item } = await get('v1/children', { path: entry.text, limit: 0 });
  entry.value.dataset.kind = item?.kind ?? 'gone';
  write(entry.value, item ? summary(item) : 'missing');
  if (entry.modified !== undefined && entry.modified !== item?.modified) flash(entry.value);
  entry.modified = item?.modified ?? 0;
}
