// Queues, with their tasks and dead letters. See kinds.js for the fields.
import { get } from './api.js';
import { count, format, h, write } from './dom.js';
import { pauseAction } from './intervene.js';
import { Plot, sparkline } from './plot.js';
import { series } from './samples.js';
import { Pager, Table, choices, countColumn, markChoice } from './table.js';
import { excerpt, localTime, shorten } from './text.js';
import { duration } from './ttl.js';

const pageSize = 10;
const states = { '': 'All', running: 'Running', waiting: 'Waiting', delayed: 'Delayed', dead: 'Dead letters' };
const nounOf = (state) => (state === 'dead' ? 'dead letter' : `${state} task`.trim());

const total = (queue) => queue.waiting + queue.running + queue.delayed + queue.dead;
const depths = (path) => series(path, (queue) => ({ line0: queue.waiting }));
const rates = new Intl.NumberFormat('en', { maximumSignificantDigits: 2, maximumFractionDigits: 0, roundingPriority: 'morePrecision' });
const rate = (n) => `${rates.format(n)}/s`;
const rateColumn = (name, field) => ({ name, style: 'number', text: ({ queue }) => queue.rates && rate(queue.rates[field]) });

function stateOf({ state, due, node, started, sequence }) {
  const where = node ? ` on ${node} since ${localTime(started)}` : '';
  return (state === 'delayed' && due ? `due ${localTime(due)}` : state) + where + (sequence ? ` in sequence ${shorten(sequence)}` : '');
}

const taskActions = (name, { key, state }) => [
  (state === 'dead' || state === 'delayed') && {
    label: state === 'dead' ? 'Retry' : 'Run now', route: 'queue/retry', fields: { key }, done: () => `Made task ${key} available.`,
  },
  {
    label: state === 'dead' ? 'Delete…' : 'Cancel…', route: 'queue/cancel', fields: { key }, done: () => `Deleted task ${key}.`,
    confirm: { question: `Delete a ${nounOf(state)} of ${name}?`, effect: `Task ${key} is deleted and is not delivered again.`, verb: 'Delete task' },
  },
];

const bulkActions = (name, state, n) => [
  state === 'dead' && {
    label: 'Retry all…', route: 'queue/retry', fields: { all: true }, several: true, disabled: !n, done: (affected) => `Retried ${count(affected, 'dead letter')}.`,
    confirm: { question: `Retry all dead letters of ${name}?`, effect: `This returns ${count(n, 'dead letter')} to the queue, and any that appear before you confirm.`, verb: 'Retry all' },
  },
  state && state !== 'running' && {
    label: 'Purge…', route: 'queue/purge', fields: { state }, several: true, disabled: !n, done: (affected) => `Deleted ${count(affected, nounOf(state))}.`,
    confirm: { question: `Purge all ${nounOf(state)}s of ${name}?`, effect: `This deletes ${count(n, nounOf(state))}, and any that appear before you confirm.`, verb: 'Purge' },
  },
];

function detail({ path, name, actions, refresh }) {
  let state = '';
  const plots = [
    [new Plot('Depth', 'tasks', (n) => `${format(n)} waiting`), () => depths(path)],
    [new Plot('Put', 'tasks/s', rate), () => series(path, (queue) => ({ line1: queue.rates?.put }))],
    [new Plot('Done', 'tasks/s', rate), () => series(path, (queue) => ({ line2: queue.rates?.done }))],
  ];
  const pager = new Pager(refresh);
  const filter = choices('State of the tasks', Object.entries(states), (chosen) => {
    state = chosen;
    pager.reset();
    refresh();
  });
  const bulk = h('div', { class: 'actions' });
  // A revert can leave a task and a dead letter with the same key.
  const table = new Table('Tasks', (task) => `${task.state === 'dead'} ${task.key}`, [
    { name: 'Task', style: 'long key', text: (task) => task.key },
    { name: 'State', style: 'long', text: stateOf, tone: (task) => ({ running: 'good', dead: 'bad' })[task.state] },
    { name: 'Value', style: 'long key', text: (task) => ('value' in task ? excerpt(task.value) : 'too large to list'), tone: (task) => !('value' in task) && 'faint' },
    { name: 'Last failure', style: 'long reason', folded: true, text: (task) => task.reason },
    countColumn('Deliveries', (task) => task.deliveries),
    actions?.column((task) => taskActions(name, task)),
  ]);
  const workers = new Table('Workers', ([node]) => node, [
    { name: 'Node', style: 'long key', text: ([node]) => node },
    countColumn('Workers', ([, n]) => n),
  ]);
  return {
    elements: [h('div', { class: 'plots' }, ...plots.map(([plot]) => plot.element)), h('div', { class: 'bar' }, filter, bulk), table.element, pager.element, workers.element],
    read: () => get('v1/queue/tasks', { path, state: state || undefined, after: pager.after, limit: pageSize }),
    show({ queue }, { tasks, next }) {
      for (const [plot, points] of plots) plot.show(points());
      for (const button of filter.children) write(button, `${states[button.value]} ${format(queue[button.value] ?? total(queue))}`);
      markChoice(filter, state);
      actions?.offer(bulk, bulkActions(name, state, queue[state]));
      table.show(tasks, `There are no ${nounOf(state)}s${next || pager.after ? ' on this page' : ''}.`);
      pager.show(next);
      workers.show(Object.entries(queue.workers?.nodes ?? {}), 'No workers are listed. Only Jobs.Work lists its workers.');
    },
  };
}

export const queues = {
  label: 'Queues',
  none: 'No queue has tasks or workers',
  unused: { state: 'idle', queue: { waiting: 0, running: 0, delayed: 0, dead: 0, oldest_age: 0, paused: false } },
  tone: ({ queue }) => (queue.dead ? 'bad' : queue.paused && 'warn'),
  columns: [
    { name: 'State', text: ({ queue }) => (queue.paused ? 'paused' : queue.waiting + queue.running || queue.rates?.done ? 'active' : 'idle'), tone: ({ queue }) => queue.paused && 'warn' },
    { name: 'Depth, last 2 min', style: 'spark', draw: (cell, { path }) => sparkline(cell, 'Waiting tasks', depths(path)) },
    ...['waiting', 'running', 'delayed'].map((state) => countColumn(states[state], ({ queue }) => queue[state])),
    countColumn('Dead', ({ queue }) => queue.dead, 'bad'),
    { name: 'Workers', style: 'number', text: ({ queue }) => queue.workers && format(queue.workers.count) },
    { name: 'Oldest', style: 'number', text: ({ queue }) => queue.oldest_age > 0 && duration(queue.oldest_age) },
    rateColumn('Put', 'put'),
    rateColumn('Done', 'done'),
  ],
  actions: ({ queue }) => [pauseAction('queue', queue.paused)],
  detail,
};
