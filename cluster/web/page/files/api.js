// The HTTP interface of a node, as the documentation of package web has it.
import { report } from './banner.js';
import { rateLimited } from './diagnose.js';
import { parse } from './text.js';

let base = '';
let token = '';
let identity;
let conversation = new AbortController();

/** hangUp gives up all that is asked for now. Who asked gets an AbortError. */
export function hangUp() {
  conversation.abort();
  conversation = new AbortController();
}

/** hungUp waits until that happens the next time. */
export const hungUp = () => {
  const { signal } = conversation;
  return new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }));
};

/** through chooses the node that is asked, by the URL of its interface. */
export function through(url) {
  base = url;
  hangUp();
}

// A browser has few connections to a node: a page that nobody sees leaves them to others.
document.addEventListener('visibilitychange', () => document.hidden && hangUp());

const nodeFailures = new Set(['internal', 'no_leader', 'not_ready', 'closed', 'timeout', 'outcome_unknown', 'quota']);

/** A gateway's JSON error can have a code too, and the node may have applied the write. */
const isGatewayFailure = (body, status) => status >= 500 && !(body.status === status && nodeFailures.has(body.code));

/** Problem is the answer of a node that refuses. */
export class Problem extends Error {
  constructor(body, status) {
    super(body.detail);
    this.status = status;
    this.code = isGatewayFailure(body, status) ? undefined : body.code;
    this.retryAfter = body.retry_after;
  }
}

const address = (path, parameters) => {
  const given = Object.entries(parameters).filter(([, value]) => value !== undefined);
  return base + path + (given.length ? '?' + new URLSearchParams(given) : '');
};

// With such a character in a header, a request fails as if the node were unreachable.
const unsendable = /[^\t\x20-\x7e\x80-\xff]/;

// No token helps if the service has no function that could check it.
const noAuthorizeText = /has not set web\.Config\.Authorize/;

async function ask(url, options = {}) {
  if (asking) await asking;
  while (unsendable.test(token)) await askToken('The token has an invalid character, which may be invisible. Copy it from its file again.');
  // The timeout starts again with each attempt, because the user may take long to enter a token.
  const signal = AbortSignal.any([!options.detached && conversation.signal, options.signal, options.timeout && AbortSignal.timeout(options.timeout)].filter(Boolean));
  const sent = token;
  const headers = { ...options.headers, ...(token && { Authorization: 'Bearer ' + token }) };
  const response = await fetch(url, { ...options, signal, headers, cache: 'no-store', credentials: 'same-origin' });
  if (response.ok) return response;
  const problem = new Problem(await response.json().catch(() => ({ detail: `${response.status} ${response.statusText}` })), response.status);
  if (response.status === 401 && !noAuthorizeText.test(problem.message)) {
    if (token === sent) askToken(problem.message); // otherwise the user has just entered another
    // The next token may be another user's, so nothing is repeated with it. A view reads again from its start, and a write fails.
    signal.throwIfAborted();
    throw problem;
  }
  if (!problem.retryAfter) throw problem;
  await obeyLimit(problem.retryAfter);
  return ask(url, options);
}

let limited = 0;

/** obeyLimit waits before a request is repeated. The node has not executed a request above the rate limit, so a write can be repeated too. */
async function obeyLimit(seconds) {
  limited++;
  report('limit', [rateLimited()]);
  await pause(1000 * (seconds + Math.random())); // the jitter keeps one poll from always winning
  pause(patience).then(() => --limited || report('limit', [])); // the delay keeps the banner from flickering
}

// A node that is paused keeps its connections, and says nothing.
const patience = 5000;

/** get asks for something; what is undefined among the parameters is left out. */
export const get = async (path, parameters = {}, signal) =>
  parse(await (await ask(address(path, parameters), signal ? { signal } : { timeout: patience })).text());

/** post sends a body, which is JSON already. A request with the option detached continues after hangUp. */
export const post = async (path, body, options) =>
  parse(await (await ask(address(path, {}), { ...options, method: 'POST', body, headers: { 'Content-Type': 'application/json' } })).text());

let asking;
const signOutListeners = [];

/**
 * onSignOut calls back when the node has refused the token. The next token may be another user's, so the listener must remove
 * all that it has read from the page, and read again. Its requests wait for that token.
 */
export const onSignOut = (listener) => signOutListeners.push(listener);

/** askToken lets the user say who asks. Requests that wait for it share one dialog. */
function askToken(reason) {
  if (asking) return asking;
  asking = new Promise((resolve) => {
    const dialog = document.getElementById('token');
    const field = dialog.querySelector('input');
    document.getElementById('token-reason').textContent = reason;
    field.value = '';
    dialog.addEventListener('close', () => {
      token = field.value.trim();
      field.value = '';
      asking = undefined;
      resolve();
    }, { once: true });
    dialog.showModal();
  });
  hangUp();
  for (const listener of signOutListeners) listener();
  return asking;
}

/**
 * stream yields the events of a watch until the connection ends, each as {type, id, data}.
 * An EventSource cannot say who asks. If the node ends the stream because of its age, a new one
 * follows at once, and begins with the current result.
 */
export async function* stream(parameters, signal) {
  while (yield* eventsOf(parameters, signal));
}

/** eventsOf yields the events of one response, and returns whether the node has asked for a new request. */
async function* eventsOf(parameters, signal) {
  const response = await ask(address('v1/watch', parameters), { signal });
  // What the page shows is kept by revision, and a cluster that was created anew repeats the revisions.
  const now = response.headers.get('Gstate-Identity');
  if (now && now !== (identity ??= now)) location.reload();
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  let aged = false;
  try {
    for (;;) {
      const { value, done } = await reader.read();
      if (done) return aged;
      text += value;
      for (let end; (end = text.indexOf('\n\n')) >= 0; text = text.slice(end + 2)) {
        const event = eventOf(text.slice(0, end));
        if (event.type === 'error') throw new Problem(event.data);
        aged ||= Boolean(event.retry);
        if (event.data) yield event;
      }
    }
  } finally {
    await reader.cancel().catch(() => {});
  }
}

function eventOf(frame) {
  const event = {};
  for (const line of frame.split('\n')) {
    const colon = line.indexOf(': ');
    const [name, value] = [line.slice(0, colon), line.slice(colon + 2)];
    if (name === 'data') event.data = eventData(value);
    if (name === 'event') event.type = value;
    if (name === 'id') event.id = value;
    if (name === 'retry') event.retry = value;
  }
  return event;
}

/** eventData parses the data of an event. A failure is a Problem, so that no caller takes it for a lost connection. */
function eventData(text) {
  try {
    return parse(text);
  } catch (error) {
    throw new Problem({ detail: `The response cannot be read: ${error.message}` });
  }
}

/** pause waits, for milliseconds or until the signal. */
export const pause = (time, signal) => new Promise((resolve) => {
  const timer = setTimeout(resolve, time);
  signal?.addEventListener('abort', () => { clearTimeout(timer); resolve(); }, { once: true });
});

/** pauseToReconnect waits for about a second. The time is random, so that the pages of a lost node do not return together. */
export const pauseToReconnect = (signal) => pause(500 + 1000 * Math.random(), signal);

/** visibleAgain waits until the page is looked at. */
export const visibleAgain = () => new Promise((resolve) => {
  if (!document.hidden) return resolve();
  const look = () => {
    if (document.hidden) return;
    document.removeEventListener('visibilitychange', look);
    resolve();
  };
  document.addEventListener('visibilitychange', look);
});
