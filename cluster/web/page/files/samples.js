// The recent states of the queues that the page has shown. The node keeps no such history.
import { plotted } from './plot.js';

const samples = new Map(); // by path

/** sample records the state of each queue among recipes, and forgets what is too old to be plotted. */
export function sample(recipes) {
  const at = Date.now();
  for (const [path, list] of samples) {
    while (list[0]?.at < at - plotted) list.shift();
    if (!list.length) samples.delete(path);
  }
  for (const { path, queue } of recipes) {
    if (queue) samples.set(path, [...samples.get(path) ?? [], { at, queue }]);
  }
}

// A longer time between two samples means that the page was not showing the queue.
const maxGap = 15_000;

/** series returns points for a Plot. values maps a queue's state to the value of each line. */
export const series = (path, values) => (samples.get(path) ?? []).flatMap(({ at, queue }, i, list) =>
  [at - list[i - 1]?.at > maxGap && { at, values: {} }, { at, values: values(queue) }].filter(Boolean));
