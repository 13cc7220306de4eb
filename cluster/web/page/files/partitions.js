// Partitions and their owners. See kinds.js for the fields.
import { set } from './dom.js';
import { Table, countColumn } from './table.js';
import { localTime } from './text.js';

/** ranges formats ascending numbers, such as "0–3, 7". */
const ranges = (numbers) => numbers.map((n, i) => {
  if (numbers[i - 1] !== n - 1) return i ? `, ${n}` : n;
  return numbers[i + 1] === n + 1 ? '' : `–${n}`;
}).join('');

function detail() {
  const tone = (owner) => owner.instance === undefined && 'bad';
  const table = new Table('Owners', (owner) => owner.instance, [
    { name: 'Instance', style: 'long', text: (owner) => owner.instance ?? 'no owner', tone },
    { name: 'Partitions', style: 'long', text: (owner) => ranges(owner.partitions), tone },
    countColumn('Count', (owner) => owner.partitions.length),
  ]);
  const entries = new Table('Hung, failing and given-up entries', (entry) => entry.position, [
    { name: 'Entry', style: 'long', text: (entry) => entry.key ?? 'deleted or not readable', tone: (entry) => !entry.key && 'faint' },
    { name: 'State', text: (entry) => entry.state, tone: (entry) => entry.tone },
    { name: 'Since', text: (entry) => localTime(entry.since) },
    { name: 'Instance', style: 'long', text: (entry) => entry.instance },
  ]);
  entries.element.hidden = true;
  return {
    elements: [table.element, entries.element],
    show: ({ partitions: { owners = [], unowned_partitions: unowned, stuck = [], given_up: givenUp = [] } }) => {
      table.show(unowned ? [{ partitions: unowned }, ...owners] : owners, 'No instance is running.');
      const listed = [
        ...stuck.map((entry) => ({ ...entry, state: entry.hung ? 'hung' : 'failing', tone: 'bad' })),
        ...givenUp.map((entry) => ({ ...entry, state: 'given up', tone: 'warn' })),
      ];
      entries.show(listed.map((entry, position) => ({ ...entry, position })), '');
      set(entries.element, 'hidden', !listed.length);
    },
  };
}

export const partitions = {
  label: 'Partitions',
  none: 'There are no partitions',
  unused: { state: 'no instances', partitions: { count: 0, unowned: 0, instances: 0 } },
  tone: ({ partitions: { unowned, instances } }) => (unowned > 0 || !instances) && 'bad',
  columns: [
    countColumn('Instances', (recipe) => recipe.partitions.instances),
    countColumn('Partitions', (recipe) => recipe.partitions.count),
    countColumn('Unowned', (recipe) => recipe.partitions.unowned, 'bad'),
  ],
  detail,
};
