// Actions on a recipe, with their confirmation and their outcome.
import { confirmed } from './confirm.js';
import { h, set, write } from './dom.js';
import { visible } from './text.js';
import { submit, writeFailure } from './writes.js';

/**
 * Actions sends the interventions on one recipe, one at a time, and calls changed after each. An action has a label, a route,
 * and done(affected), which describes its success. It may have fields for the body, a confirm with the texts of the dialog,
 * disabled, and several if it takes several writes.
 */
export class Actions {
  #busy = false;

  constructor(path, changed) {
    Object.assign(this, { path, changed });
    this.outcome = h('p', { class: 'outcome', role: 'status', tabindex: '-1' });
  }

  /** offer shows a button for each action that is not false. A button keeps its element, and so the focus, while its position has an action. */
  offer(parent, actions) {
    actions.forEach((action, i) => {
      const button = parent.children[i] ?? parent.appendChild(h('button', { type: 'button' }));
      set(button, 'hidden', !action);
      if (!action) return;
      write(button, action.label);
      set(button, 'aria-disabled', String(!!action.disabled));
      button.onclick = () => action.disabled || this.#run(action);
    });
  }

  /** column returns a table column with the actions on each record. */
  column(actionsOf) {
    return { name: 'Actions', style: 'buttons', draw: (cell, record) => this.offer(cell, actionsOf(record)) };
  }

  // The action is the one that the user clicked, whatever the table shows by the time of the confirmation.
  async #run({ route, fields, confirm, done, several }) {
    if (this.#busy) return;
    const agreed = !confirm || await confirmed(confirm);
    if (!this.outcome.parentElement?.contains(document.activeElement)) this.outcome.focus({ preventScroll: true }); // the button is gone
    if (!agreed) return;
    this.#busy = true;
    this.#say('faint', 'Working…');
    try {
      const { affected } = await submit(`v1/${route}?timeout=1m`, JSON.stringify({ path: this.path, ...fields }));
      this.#say('good', done(affected));
    } catch (error) {
      this.#say('bad', writeFailure(error, several));
      this.outcome.scrollIntoView({ block: 'nearest' });
    }
    this.#busy = false;
    this.changed();
  }

  #say(tone, text) {
    set(this.outcome, 'data-tone', tone);
    write(this.outcome, visible(text));
  }
}

/** pauseAction returns the action that pauses or resumes a queue or a schedule. */
export const pauseAction = (kind, paused) => (paused
  ? { label: 'Resume', route: `${kind}/resume`, done: () => `Resumed the ${kind}.` }
  : { label: 'Pause', route: `${kind}/pause`, done: () => `Paused the ${kind}. Work in progress continues.` });
