// The watch list: items that stay in sight.
import { get, onSignOut } from './api.js';
import { arrange, flash, h, write } from './dom.js';
import { onChange, steady } from './live.js';
import { isWithin, pathText, shownPath } from './text.js';
import { summary } from './tree.js';

const list = document.querySelector('#watched ul');
const watched = new Map(); // by the text of the path

let followed = [];
const poll = steady(() => Promise.all([...watched.values()]
  .filter(({ path, failure }) => failure !== 'forbidden' && (failure || !followed || !isWithin(path, followed))).map(look)));

/** pollWatched reads the items again that the change stream does not cover, or whose last read has failed. stream is its path, if it has one. */
export function pollWatched(stream) {
  followed = stream;
  poll();
}

/** watchList makes the list work, and returns what adds to it. */
export function watchList(go) {
  const refresh = steady(() => Promise.all([...watched.values()].filter(({ failure }) => failure !== 'forbidden').map(look)));
  onChange(refresh);
  onSignOut(() => {
    // Even a path can be data, so a row returns only if the next token may read its item.
    for (const entry of watched.values()) Object.assign(entry, { withheld: true, failure: 'unavailable' });
    list.replaceChildren();
  });
  return (path) => {
    const text = pathText(path);
    if (!watched.has(text)) watched.set(text, rowOf(path, text, go));
    watched.get(text).failure = undefined;
    refresh();
  };
}

function rowOf(path, text, go) {
  const value = h('span', { class: 'value' });
  const row = h('li', {},
    h('button', { type: 'button', onclick: () => go(path) }, h('span', { class: 'key' }, shownPath(path)), value),
    h('button', { type: 'button', class: 'remove', 'aria-label': `Remove ${shownPath(path)} from the watch list`, onclick: () => { row.remove(); watched.delete(text); } }, '×'));
  list.append(row);
  return { path, text, row, value };
}

/** look shows an item's value. A value that cannot be read is not shown, because it would pass for the current one. */
async function look(entry) {
  const turn = (entry.turn = Symbol()); // a poll and a change can overlap
  const { item, error } = await get('v1/children', { path: entry.text, limit: 0 }).catch((error) => ({ error }));
  if (turn !== entry.turn) return;
  entry.failure = error && (error.code === 'forbidden' ? 'forbidden' : 'unavailable');
  if (entry.withheld) {
    if (entry.failure === 'forbidden') watched.delete(entry.text);
    if (error) return;
    entry.withheld = false;
    arrange(list, [...watched.values()].filter(({ withheld }) => !withheld).map(({ row }) => row));
  }
  if (error) {
    if (error.name === 'AbortError') return; // the node was switched, or the tab hidden
    entry.value.dataset.kind = 'gone';
    write(entry.value, entry.failure === 'forbidden' ? 'no permission' : 'unavailable');
    return;
  }
  entry.value.dataset.kind = item?.kind ?? 'gone';
  write(entry.value, item ? summary(item) : 'missing');
  if (entry.modified !== undefined && entry.modified !== item?.modified) flash(entry.value);
  entry.modified = item?.modified ?? 0;
}
