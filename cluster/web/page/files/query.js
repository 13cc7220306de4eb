// A query whose result is watched: one stream, which tells each new result.
import { Problem, pauseToReconnect, stream, visibleAgain } from './api.js';
import { set, showLines, write } from './dom.js';
import { pretty } from './text.js';

const section = document.getElementById('query');
const [note, result] = [section.querySelector('.note'), section.querySelector('pre')];
// As the command line tells JSON from text.
const json = /^\s*(\{\s*"([^"\\]|\\.)*"\s*:|1(\.0)?\s*$)/;
let stop = new AbortController();

/** query makes the form work. */
export function query() {
  section.querySelector('form').addEventListener('submit', (event) => {
    event.preventDefault();
    watch(section.querySelector('input').value.trim());
  });
}

async function watch(text) {
  stop.abort();
  const { signal } = (stop = new AbortController());
  set(result, 'hidden', true);
  if (!text) return write(note, 'The result appears here and updates live.');
  write(note, 'Waiting for the result…');
  result.replaceChildren();
  while (!signal.aborted) {
    await visibleAgain();
    try {
      for await (const { data } of stream({ [json.test(text) ? 'query' : 'text']: text, pace: '200ms' }, signal)) {
        const lines = data.exists ? pretty(data.result) : 'no result';
        set(result, 'hidden', false);
        showLines(result, lines);
        write(note, `Revision ${data.revision}${data.reasons ? ', cause: ' + data.reasons.join(', ') : ''}`);
      }
    } catch (error) {
      if (signal.aborted) return;
      if (error.name === 'AbortError') continue; // through another node, or when the page is seen again
      write(note, error.message);
      if (error instanceof Problem && !['no_leader', 'unauthenticated'].includes(error.code)) return;
    }
    await pauseToReconnect(signal);
  }
}
