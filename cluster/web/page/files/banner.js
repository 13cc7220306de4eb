// The banner and the indicator in the header. The indicator says "live" only while the change stream
// is open and the health poll has found nothing wrong.
import { unreachable } from './diagnose.js';
import { h, set, write } from './dom.js';
import { visible } from './text.js';

const [banner, indicator] = ['banner', 'connection'].map((id) => document.getElementById(id));
const sources = { health: undefined, stream: undefined, limit: [], url: [] }; // undefined until the first report

/** report replaces the findings of one source. See diagnose.js for their fields. */
export function report(source, findings) {
  sources[source] = findings;
  const { health, stream, limit, url } = sources;
  // A failed stream is usually a symptom, so a severe finding of the health poll replaces it.
  const explained = health?.some(({ kind }) => kind === 'bad');
  const all = [...(stream ?? []).filter(({ code }) => code === 'forbidden' || !explained), ...health ?? [], ...limit, ...url];
  showBanner(all.filter(({ title }) => title));
  const worst = all.find(({ label }) => label) ?? (health && stream ? { kind: 'good', label: 'live' } : { label: 'connecting…' });
  set(indicator, 'data-state', worst.kind);
  write(indicator, worst.label);
  set(document.body, 'data-disconnected', !!health?.some(({ label }) => label === unreachable().label));
}

/** showBanner updates the text in place, so that a screen reader announces only what has changed. */
function showBanner(findings) {
  while (banner.children.length > findings.length) banner.lastChild.remove();
  findings.forEach(({ kind, title, age, effect, reason }, i) => {
    // The age and the reason contain counters that change with every poll.
    const line = banner.children[i] ?? banner.appendChild(h('p', {}, h('strong'), ' ', h('strong', { 'aria-live': 'off' }), ' ', h('span'), ' ', h('small', { 'aria-live': 'off' })));
    set(line, 'data-state', kind);
    [title, age, effect, reason].forEach((text, part) => write(line.children[part], visible(text ?? '')));
  });
}
