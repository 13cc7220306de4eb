// The quotas: those of paths, and each pattern with its fullest matches.
import { get, onSignOut } from './api.js';
import { format, set } from './dom.js';
import { fill } from './fill.js';
import { visible } from './text.js';

const panel = document.getElementById('quotas');
const shownPaths = 10;
const interval = 5000; // the node visits every match of a pattern
let due = 0;

onSignOut(() => {
  due = 0;
  showQuotas({ quotas: [] });
});

/** pollQuotas updates the panel unless it has just done so. If that fails, the health poll reports why. */
export async function pollQuotas() {
  if (Date.now() < due) return;
  due = Infinity;
  showQuotas(await get('v1/quotas').catch(() => ({ quotas: [] })));
  due = Date.now() + interval;
}

const measures = ['items', 'bytes', 'children'];

const useRow = (source) => ({ path, quota, usage, share }) => [
  visible(path || '.'), source,
  ...measures.map((name) => format(usage[name]) + (quota[name] ? ` / ${format(quota[name])}` : '')),
  `${Math.round(100 * share)}%`,
];

function patternRows({ pattern, quota, matches, fullest }) {
  if (matches) return fullest.map(useRow(`${visible(pattern)} (${format(matches)} ${matches === 1 ? 'match' : 'matches'})`));
  return [['no matches', visible(pattern), ...measures.map((name) => (quota[name] ? `0 / ${format(quota[name])}` : '')), '']];
}

/** showQuotas shows a response of /v1/quotas, and hides the panel if there are no quotas. */
function showQuotas({ quotas, patterns = [] }) {
  const source = quotas.length > shownPaths ? `its own (one of ${format(quotas.length)})` : 'its own';
  const fullest = quotas.toSorted((a, b) => b.share - a.share).slice(0, shownPaths);
  const rows = [...fullest.map(useRow(source)), ...patterns.flatMap(patternRows)];
  set(panel, 'hidden', rows.length === 0);
  fill('quota-list', rows);
}
