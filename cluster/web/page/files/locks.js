// Locks, elections and semaphores. See kinds.js for the fields.
import { format, h, write } from './dom.js';
import { Table, countColumn } from './table.js';
import { brief, excerpt, localTime } from './text.js';
import { duration } from './ttl.js';

// The entries of a mutex have a Boolean value, which says nothing about the holder.
const valueOf = ({ value }) => (value === undefined || value === null || typeof value === 'boolean' ? '' : excerpt(value));
const nameOf = (entry) => [entry.owner, valueOf(entry)].filter(Boolean).join(' · ') || `token ${brief(entry.token)}`;

function holders({ lock: { holding, entries: [first] } }) {
  return first?.holds && nameOf(first) + (holding > 1 ? ` and ${format(holding - 1)} more` : '');
}

const breakAction = (name, entry) => ({
  label: 'Break…', route: 'lock/break', fields: { token: entry.token },
  confirm: {
    question: `Break ${name}?`, verb: 'Break',
    effect: `The holder (${nameOf(entry)}) loses it, and writes fenced with token ${brief(entry.token)} fail. The next waiter takes over at once, so work that is not fenced can overlap.`,
  },
  done: () => `Removed the holder with token ${brief(entry.token)}.`,
});

function detail({ name, actions }) {
  const table = new Table('Holders and waiters', (entry) => brief([entry.token, entry.key]), [
    { name: 'State', text: (entry) => (entry.holds ? 'holding' : 'waiting') + (entry.shared ? ', shared' : ''), tone: (entry) => (entry.holds ? 'good' : 'faint') },
    { name: 'Owner', style: 'long', text: (entry) => entry.owner },
    { name: 'Value', style: 'long key', text: valueOf },
    { name: 'Since', text: (entry) => localTime(entry.since) },
    { name: 'Expires in', style: 'number', text: (entry) => entry.ttl && duration(entry.ttl) },
    { name: 'Token', style: 'number', text: (entry) => brief(entry.token) },
    actions?.column((entry) => [entry.holds && breakAction(name, entry)]),
  ]);
  const more = h('p', { class: 'note' });
  return {
    elements: [table.element, more],
    show({ lock: { holding, waiting, entries } }) {
      table.show(entries, 'There are no holders or waiters.');
      write(more, holding + waiting > entries.length ? `These are the first ${format(entries.length)} of ${format(holding + waiting)} entries.` : '');
    },
  };
}

export const locks = {
  label: 'Locks and elections',
  none: 'No lock is held and no election is running',
  unused: { state: 'free', lock: { holding: 0, waiting: 0, entries: [] } },
  columns: [
    { name: 'Holder', style: 'long', text: holders },
    { name: 'Since', text: ({ lock }) => localTime(lock.entries[0]?.since) },
    { name: 'Holding', style: 'number', text: ({ lock }) => format(lock.holding) + (lock.limit ? ` of ${format(lock.limit)}` : '') },
    countColumn('Waiting', ({ lock }) => lock.waiting),
  ],
  detail,
};

export const semaphores = { ...locks, label: 'Semaphores', none: 'No semaphore is held' };
