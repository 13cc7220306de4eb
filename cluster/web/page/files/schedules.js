// Schedules. See kinds.js for the fields.
import { format } from './dom.js';
import { pauseAction } from './intervene.js';
import { Table } from './table.js';
import { firstLine, localTime } from './text.js';
import { duration } from './ttl.js';

// Every firing starts a moment after its time.
const overdue = (schedule) => schedule.overdue > 1;

function stateOf({ schedule }) {
  const { paused, running, requested, attempts, next } = schedule;
  return [
    paused && 'paused', running ? 'running' : requested && 'run requested', attempts > 1 && `attempt ${format(attempts)}`,
    overdue(schedule) && `overdue by ${duration(schedule.overdue)}`,
  ].filter(Boolean).join(', ') || (next ? 'scheduled' : 'idle');
}

const stateTone = ({ schedule }) => (overdue(schedule) ? 'bad' : schedule.paused && 'warn');
const resultOf = ({ error }) => (error ? `failed: ${error}` : 'succeeded');
const resultTone = ({ error }) => (error ? 'bad' : 'good');

function detail() {
  const table = new Table('Runs', (run) => run.name, [
    { name: 'Run', text: (run) => run.name + (run.manual ? ', manual' : '') },
    { name: 'Due', text: (run) => localTime(run.time) },
    { name: 'Finished', text: (run) => localTime(run.finished) },
    { name: 'Result', style: 'long', folded: true, text: (run) => run.finished && resultOf(run), tone: resultTone },
  ]);
  return {
    elements: [table.element],
    show: ({ schedule: { last, next } }) =>
      table.show([last && { name: 'Last', ...last }, next && { name: 'Next', time: next }].filter(Boolean), 'The schedule has not run, and has no next time.'),
  };
}

export const schedules = {
  label: 'Schedules',
  none: 'There are no schedules',
  tone: (recipe) => (recipe.schedule.last?.error ? 'bad' : stateTone(recipe)),
  columns: [
    { name: 'State', text: stateOf, tone: stateTone },
    { name: 'Next run', text: ({ schedule }) => localTime(schedule.next) },
    { name: 'Last run', text: ({ schedule }) => localTime(schedule.last?.time) },
    { name: 'Result', style: 'long', text: ({ schedule: { last } }) => last && firstLine(resultOf(last)), tone: ({ schedule }) => resultTone(schedule.last) },
  ],
  actions: ({ schedule }, name) => [
    pauseAction('schedule', schedule.paused),
    {
      label: 'Run now…', route: 'schedule/run', done: () => 'Requested a run.',
      confirm: { question: `Run ${name} now?`, effect: 'The job runs once, in addition to its timetable.', verb: 'Run now' },
    },
  ],
  detail,
};
