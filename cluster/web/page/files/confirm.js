// The question before an action that cannot be undone.
import { write } from './dom.js';
import { visible } from './text.js';

const dialog = document.getElementById('confirm');

/** confirmed asks the user. Unlike window.confirm, it lets the page keep updating. */
export function confirmed({ question, effect, verb }) {
  write(dialog.querySelector('h2'), visible(question));
  write(dialog.querySelector('p'), visible(effect));
  write(dialog.querySelector('[value="yes"]'), verb);
  dialog.returnValue = '';
  dialog.showModal();
  // The close event of the previous confirmation can arrive after this one has opened. That event is ignored,
  // so the previous confirmation stays unresolved and its action does not run.
  return new Promise((resolve) => {
    dialog.onclose = () => dialog.open || resolve(dialog.returnValue === 'yes');
  });
}
