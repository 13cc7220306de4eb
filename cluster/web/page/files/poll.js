// Polling, for data that changes without a new revision, such as ages, rates and TTLs.
import { Problem, pause, visibleAgain } from './api.js';
import { visible } from './text.js';

/** restAfter returns the milliseconds to wait after a read that began at a performance.now(). Slow reads are repeated less often. */
export const restAfter = (began) => Math.min(Math.max(1000, 4 * (performance.now() - began)), 10_000);

/** Poll repeats a read while the tab is visible. It passes each result to show, and each error to fail. */
export class Poll {
  #run;

  constructor({ read, show, fail }) {
    Object.assign(this, { read, show, fail });
  }

  /** start reads at once, and discards the result of any read in progress. */
  async start() {
    const run = (this.#run = Symbol());
    for (;;) {
      await visibleAgain();
      if (run !== this.#run) return;
      const began = performance.now();
      const { result, error } = await this.read().then((result) => ({ result }), (error) => ({ error }));
      if (run !== this.#run) return;
      if (error?.name === 'AbortError') continue; // the node was switched, or the tab hidden
      if (error) this.fail(error);
      else this.show(result);
      if (error?.code === 'forbidden') return; // the node would count and log each repetition as a refused request
      await pause(restAfter(began));
    }
  }

  stop() {
    this.#run = undefined;
  }
}

/** failureText describes the error of a read. */
export const failureText = (error) => (error instanceof Problem ? visible(error.message) : 'The node is not responding.');
