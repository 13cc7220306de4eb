// The writes of the forms that edit and add items.
import { Problem, post } from './api.js';
import { h, set, write } from './dom.js';
import { parse, visible } from './text.js';

/** Submitter sends the transactions of one form, one at a time. Its element shows their outcome. */
export class Submitter {
  busy = false;
  element = h('p', { class: 'outcome', role: 'status' });

  say(tone, text) {
    set(this.element, 'data-tone', tone);
    write(this.element, visible(text));
  }

  /** parse returns the value of a JSON text. Otherwise it says what is wrong, and returns undefined. */
  parse(json) {
    try {
      return parse(json);
    } catch (error) {
      this.say('bad', `The value is not valid JSON: ${error.message}`);
      return undefined;
    }
  }

  /**
   * send applies an operation to a path, and returns the response, or undefined after a failure. json must be a text that parse has
   * accepted. It is sent as typed, so that numbers keep their digits. With since, the item must be unmodified since that revision.
   */
  async send({ operation, path, json, since }) {
    const conditions = JSON.stringify(since === undefined ? [] : [{ unmodified: path, since }]);
    const change = `{"${operation}":${JSON.stringify(path)}${json === undefined ? '' : `,"value":${json}`}}`;
    this.busy = true;
    this.say('faint', 'Working…');
    try {
      return await post('v1/transaction', `{"if":${conditions},"then":[${change}]}`, { detached: true, timeout: 65_000 });
    } catch (error) {
      this.say('bad', failureText(error));
      return undefined;
    } finally {
      this.busy = false;
    }
  }
}

function failureText(error) {
  if (!(error instanceof Problem && error.code)) return 'The node did not respond. Check whether the change took effect before you repeat it.';
  return error.code === 'conflict' ? 'The item was modified by another client. Reload it and try again.' : error.message;
}
