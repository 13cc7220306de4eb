// Changing an item, where the operator allows that. What was changed meanwhile by
// somebody else is not overwritten: the cluster refuses it.
import { post } from './api.js';
import { h, write } from './dom.js';
import { shownPath } from './text.js';

/** editor returns the form. now gives the path, the text and the revision of what is shown. */
export function editor(now) {
  const text = h('textarea', { rows: 8, spellcheck: 'false', 'aria-label': 'New value, as JSON' });
  const key = h('input', { 'aria-label': 'Key of the new child', placeholder: 'key', spellcheck: 'false', autocapitalize: 'off' });
  const said = h('p', { role: 'status' });
  const form = h('details', { class: 'edit', ontoggle: () => { if (form.open) begin(); } }, h('summary', {}, 'Edit'), text,
    h('p', { class: 'actions' },
      h('button', { type: 'button', class: 'main', onclick: () => save('replace') }, 'Save'),
      h('button', { type: 'button', onclick: begin }, 'Reload'),
      h('button', { type: 'button', onclick: () => save('remove') }, 'Remove')),
    h('p', { class: 'actions' }, h('button', { type: 'button', onclick: () => save('insert') }, 'Insert as child'), key), said);
  const say = (words) => write(said, words);
  let shown;

  function begin() {
    shown = now();
    text.value = shown.text;
    say('');
  }

  async function save(operation) {
    const path = operation === 'insert' ? [...shown.path, key.value] : shown.path;
    try {
      if (operation === 'remove' && !confirm(`Remove ${shownPath(path)} and all its descendants?`)) return;
      if (operation !== 'remove') JSON.parse(text.value); // so that it is one value, and no more
      const change = `{"${operation}":${JSON.stringify(path)}${operation === 'remove' ? '' : ',"value":' + text.value}}`;
      const unmodified = `{"unmodified":${JSON.stringify(path)},"since":${shown.modified}}`;
      const { revision } = await post('v1/transaction', `{"if":[${operation === 'insert' ? '' : unmodified}],"then":[${change}]}`);
      say(`Saved at revision ${revision}.`);
      if (operation !== 'insert') shown.modified = revision;
    } catch (error) {
      say(error.code === 'conflict' ? 'The item was modified by another client. Reload it and try again.' : error.message);
    }
  }
  return form;
}
