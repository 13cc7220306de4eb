// The writes of the forms that edit and add items.
import { h, set, write } from './dom.js';
import { parse, visible } from './text.js';
import { submit, writeFailure } from './writes.js';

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
   * send applies an operation, such as {insert: path}, and returns the response, or undefined after a failure. json is the operation's
   * value, and must be a text that parse has accepted. It is sent as typed, so that numbers keep their digits.
   * If one of the conditions fails, conflict returns the explanation.
   */
  async send({ operation, json, conditions = [], conflict }) {
    const change = JSON.stringify(operation).slice(0, -1) + (json === undefined ? '}' : `,"value":${json}}`);
    this.busy = true;
    this.say('faint', 'Working…');
    try {
      return await submit('v1/transaction', `{"if":${JSON.stringify(conditions)},"then":[${change}]}`);
    } catch (error) {
      this.say('bad', error.code === 'conflict' && conflict ? `Nothing was written. ${conflict()}` : writeFailure(error));
      return undefined;
    } finally {
      this.busy = false;
    }
  }
}
