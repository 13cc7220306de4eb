// The field above the tree: it finds keys and values, and goes to a path.
import { get, onSignOut } from './api.js';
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
    find('');
  };
  onSignOut(() => {
    leave();
    list.replaceChildren();
    write(title, '');
  });
  field.addEventListener('input', () => {
    clearTimeout(timer);
    timer = setTimeout(() => find(field.value.trim()), 200);
  });
  form.addEventListener('submit', async (event) => {
    event.preventDefault();
    clearTimeout(timer);
    const text = field.value.trim();
    const path = parsePath(text);
    // A text with a dot, such as an address, is taken for a missing item only if it matches nothing and its parent exists.
    const meansPath = path?.length > 0 && await exists(path) ||
      await find(text) === 0 && path?.length > 1 && await exists(path.slice(0, -1));
    if (!meansPath || text !== field.value.trim()) return;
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

/** exists reports whether there is an item that the user may read. */
const exists = (path) => get('v1/children', { path: pathText(path), limit: 0 }).then(({ exists }) => exists, () => false);

/** find shows the items that match a text, and returns their number, or undefined if no search was completed. */
async function find(text) {
  stop.abort();
  const { signal } = (stop = new AbortController());
  const searching = text !== '';
  list.hidden = title.hidden = !searching;
  tree.hidden = searching;
  if (!searching) return undefined;
  try {
    const { found, complete } = await get('v1/search', { path: pathText(root), text, limit: 100 }, signal);
    write(title, wordsFor(found.length, complete));
    showFound(found, parsePath(text));
    return found.length;
  } catch (error) {
    if (signal.aborted) return undefined;
    write(title, error.message);
    showFound([], parsePath(text));
    return undefined;
  }
}

/** showFound lists the matches, and then the text as a path if it is one. A deleted item is no match, but has a history. */
function showFound(found, path) {
  list.replaceChildren(...found.map((entry) => choice(parsePath(entry.path), entry.kind, summary(entry))));
  if (path?.length && !found.some((entry) => entry.path === pathText(path))) list.append(choice(path, 'gone', 'go to this path'));
}

function wordsFor(found, complete) {
  if (!complete) return found ? `First ${format(found)} matches; there may be more` : 'No matches in the part of the tree that was searched.';
  return found ? `${format(found)} found` : 'No matching keys or values.';
}

function choice(path, kind, text) {
  const button = h('button', { type: 'button' }, h('span', { class: 'key' }, shownPath(path)), h('span', { class: 'value', 'data-kind': kind }, text));
  button.path = path;
  return h('li', {}, button);
}
