// A query whose result is watched: one stream, which tells each new result.
import { Problem, onSignOut, pauseToReconnect, stream, visibleAgain } from './api.js';
import { set, write } from './dom.js';
import { showLines, showValue } from './lines.js';

const section = document.getElementById('query');
const [note, result] = [section.querySelector('.note'), section.querySelector('pre')];
// As the command line tells JSON from text.
const json = /^\s*(\{\s*"([^"\\]|\\.)*"\s*:|1(\.0)?\s*$)/;
const temporaryCodes = ['no_leader', 'unauthenticated', 'busy', 'not_ready', 'closed', 'timeout'];
/** isTemporary reports whether the same request may succeed later. A proxy's refusal has a status, but no code. */
const isTemporary = ({ code, status }) => (code ? temporaryCodes.includes(code) : status >= 500);
let stop = new AbortController();

/** query makes the form work. */
export function query() {
  let watched = '';
  section.querySelector('form').addEventListener('submit', (event) => {
    event.preventDefault();
    watched = section.querySelector('input').value.trim();
    watch(watched);
  });
  onSignOut(() => watch(watched));
}

async function watch(text) {
  stop.abort();
  const { signal } = (stop = new AbortController());
  set(result, 'hidden', true);
  result.replaceChildren();
  if (!text) return write(note, 'The result appears here and updates live.');
  write(note, 'Waiting for the result…');
  while (!signal.aborted) {
    await visibleAgain();
    try {
      for await (const { data } of stream({ [json.test(text) ? 'query' : 'text']: text, pace: '200ms' }, signal)) {
        if (!show(data)) return; // the same result would fail again
      }
    } catch (error) {
      if (signal.aborted) return;
      if (error.name === 'AbortError') continue; // through another node, or when the page is seen again
      write(note, error.message);
      if (error instanceof Problem && !isTemporary(error)) return;
    }
    await pauseToReconnect(signal);
  }
}

/** show displays the data of an event, and returns whether it could. */
function show({ exists, result: value, revision, reasons }) {
  try {
    if (exists) showValue(result, value);
    else showLines(result, 'no result');
  } catch (error) {
    set(result, 'hidden', true);
    write(note, `The result cannot be shown: ${error.message}. Narrow the query, for example with a limit.`);
    return false;
  }
  set(result, 'hidden', false);
  write(note, `Revision ${revision}${reasons ? ', cause: ' + reasons.join(', ') : ''}`);
  return true;
}
