// How each kind of recipe is shown. A kind has:
//
//   label, none   the name of its list, and the text of the empty list
//   columns       the columns of that list, after the path
//   unused        the state of a recipe that stores nothing, and so is not declared (optional)
//   tone          the colour of a recipe's summary (optional)
//   actions       the actions on a whole recipe (optional)
//   detail        makes the view of one recipe: its elements, show(recipe, more), and optionally read(), which fetches more
import { locks, semaphores } from './locks.js';
import { partitions } from './partitions.js';
import { queues } from './queues.js';
import { schedules } from './schedules.js';
import { summaryOf } from './text.js';

const any = {
  label: 'All',
  none: 'No recipe, such as a lock, a queue or a schedule, is in use',
  columns: [
    { name: 'Kind', text: (recipe) => recipe.kind },
    { name: 'State', style: 'long', text: summaryOf, tone: (recipe) => kindOf(recipe).tone?.(recipe) },
  ],
  detail: () => ({ elements: [], show() {} }),
};

/** kinds has the kinds that have a list, by the value of the parameter "kind". */
export const kinds = new Map([['', any], ['lock', locks], ['semaphore', semaphores], ['queue', queues], ['schedule', schedules], ['partitions', partitions]]);

/** kindOf returns how to show a recipe. Programs can declare kinds of their own, for which the node reports only a summary. */
export const kindOf = (recipe) => ((recipe.lock ?? recipe.queue ?? recipe.schedule ?? recipe.partitions) && kinds.get(recipe.kind)) || any;
