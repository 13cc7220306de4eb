// One stream tells that something has changed; who shows something then looks
// again at what is in sight, so that a busy cluster costs the page no more.
import { Problem, get, hangUp, hungUp, pause, pauseToReconnect, stream, visibleAgain } from './api.js';
import { pathText } from './text.js';

const listeners = new Set();
let revision = 0;

/** root is what the page is about: the whole state, or the part that the user may read. */
export let root = [];

/** rootAt makes the page be about the item at another path. */
export function rootAt(path) {
  root = path;
  hangUp();
}

/** readableAround returns the topmost item at or above a path that the user may read, apart from the root of the state. It is undefined if there is none. */
export async function readableAround(path) {
  let readable;
  // Going upwards costs at most one refusal, which the node counts and logs.
  for (let above = path; above.length; above = above.slice(0, -1)) {
    try {
      await get('v1/children', { path: pathText(above), limit: 0 });
    } catch (error) {
      if (error.code !== 'forbidden') throw error;
      break;
    }
    readable = above;
  }
  return readable;
}

/** onChange calls back after each change of the state, at most some times a second. */
export function onChange(listener) {
  listeners.add(listener);
  if (revision) listener(revision);
}

/** follow keeps the stream open, and tells how that goes: true, or the error. */
export async function follow(tell) {
  for (;;) {
    await visibleAgain();
    try {
      // A change that is undone before the next event causes none, but the page may have read it. Progress events reveal its revision.
      for await (const { type, data } of stream({ path: pathText(root), 'only-revisions': true, pace: '200ms', progress: '1s' })) {
        tell(true);
        if (type === 'progress' && data.revision === revision) continue;
        revision = data.revision;
        for (const listener of listeners) listener(revision);
      }
      tell(new Error('connection closed'));
    } catch (error) {
      if (error.name === 'AbortError') continue;
      // A retry helps only after the root or the node has changed, and tell may change the root.
      const changed = error.code === 'forbidden' && hungUp();
      tell(error);
      await changed;
    }
    await pauseToReconnect();
  }
}

/**
 * steady returns a function that runs work, never twice at once, and once more if it was called meanwhile.
 * If work fails without a response from the node, it runs again after a second, because the state may not change again.
 */
export function steady(work) {
  let running = false;
  let wanted = false;
  let retry; // one for all failures, or each would start a series of its own
  return async function run() {
    wanted = true;
    if (running) return;
    running = true;
    try {
      while (wanted) {
        wanted = false;
        await work();
      }
    } catch (error) {
      if (error instanceof Problem) console.info(error.message);
      else retry ??= visibleAgain().then(() => pause(1000)).then(() => { retry = undefined; run(); });
    } finally {
      running = false;
    }
  };
}
