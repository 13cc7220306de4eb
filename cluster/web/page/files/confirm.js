// The question before an action that cannot be undone.
import { onSignOut } from './api.js';
import { write } from './dom.js';
import { visible } from './text.js';

const dialog = document.getElementById('confirm');

let answer;

// The close event of the previous confirmation can arrive after the next one has opened, and is then ignored.
dialog.addEventListener('close', () => dialog.open || answer(dialog.returnValue === 'yes'));

onSignOut(() => {
  dialog.close();
  for (const part of dialog.querySelectorAll('h2, p')) write(part, '');
});

/** confirmed asks the user. Unlike window.confirm, it lets the page keep updating. */
export function confirmed({ question, effect, verb }) {
  write(dialog.querySelector('h2'), visible(question));
  write(dialog.querySelector('p'), visible(effect));
  write(dialog.querySelector('[value="yes"]'), verb);
  dialog.returnValue = '';
  dialog.showModal();
  answer?.(false); // a confirmation that is still unanswered does not run its action
  return new Promise((resolve) => { answer = resolve; });
}
