// The field above the tree: it finds keys and values, and goes to a path.
import { get } from './api.js';
import { format, h, write } from './dom.js';
import { root } from './live.js';
import { parsePath, pathText, shownPath } from './text.js';
import { summary } from './tree.js';

const [form, list, title, tree] = ['search', 'found', 'found-title', 'tree'].map((id) => document.getElementById(id));
const field = form.querySelector('input');
let timer;
let stop = new AbortController();

/** search lets the user look for items. go is called with the path of the one that is chosen. */
export function search(go) {
  const leave = () => {
    field.value = '';
    find('', go);
  };
  field.addEventListener('input', () => {
    clearTimeout(timer);
    timer = setTimeout(() => find(field.value.trim(), go), 200);
  });
  form.addEventListener('submit', async (event) => {
    event.preventDefault();
    const path = parsePath(field.value.trim());
    if (!path?.length || !(await stands(path))) return find(field.value.trim(), go);
    leave();
    go(path);
  });
  list.addEventListener('click', ({ target }) => {
    const chosen = target.closest('button');
    if (!chosen) return;
    leave();
    go(chosen.path);
  });
}

/** stands tells whether there is an item that the user may read. */
const stands = (path) => get('v1/children', { path: pathText(path), limit: 0 }).then(({ exists }) => exists, () => false);

async function find(text, go) {
  stop.abort();
  const { signal } = (stop = new AbortController());
  const searching = text !== '';
  list.hidden = title.hidden = !searching;
  tree.hidden = searching;
  if (!searching) return;
  try {
    const { found, complete } = await get('v1/search', { path: pathText(root), text, limit: 100 }, signal);
    write(title, wordsFor(found.length, complete));
    list.replaceChildren(...found.map(buttonFor));
  } catch (error) {
    if (!signal.aborted) write(title, error.message);
  }
}

function wordsFor(found, complete) {
  if (!complete) return found ? `First ${format(found)} matches; there may be more` : 'No matches in the part of the tree that was searched.';
  return found ? `${format(found)} found` : 'No matching keys or values.';
}

function buttonFor(entry) {
  const button = h('button', { type: 'button' },
    h('span', { class: 'key' }, shownPath(parsePath(entry.path))), h('span', { class: 'value', 'data-kind': entry.kind }, summary(entry)));
  button.path = parsePath(entry.path);
  return h('li', {}, button);
}
