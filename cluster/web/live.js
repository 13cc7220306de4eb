// This module follows a feed of gstate (web.Feed), and keeps a copy of its views. It runs in browsers and in Node.js 26.
//
//   const feed = live('/live', { onChange(views, revision) { ... }, onStatus({ state, error }) { ... } });
//   await feed.reached(revision);
//   feed.close();

/**
 * @typedef {object} Status
 * @property {'connecting'|'live'|'polling'|'reconnecting'|'refused'|'failed'|'closed'} state
 *   polling: the browser has no connection to spare, so the views are fetched at intervals.
 *   reconnecting: the stream has broken, or got status 408, 429 or 5xx. The views stay.
 *   refused: the status was 401 or 403. The views have been discarded.
 *   failed: the response was any other error, or no stream. The views stay.
 *   The feed keeps trying in every state but closed.
 * @property {Error & {status?: number, code?: string}} [error] The cause, with the status and code of a response.
 */

/**
 * @typedef {object} Options
 * @property {(views: any, revision: number) => void} [onChange] Gets the first result, and each one that differs.
 *   After status 401 or 403, it gets revision 0 and empty views: each is [], {}, 0 or null, according to its last type.
 * @property {(status: Status) => void} [onStatus] Gets each change of the state, and each failure.
 * @property {HeadersInit | (() => HeadersInit | Promise<HeadersInit>)} [headers] A function is called for each stream.
 * @property {RequestCredentials} [credentials] As in fetch. Cookies for another origin need 'include'.
 */

/** @typedef {string | URL | (() => string | URL | Promise<string | URL>)} Source A function is called for each stream. */

/**
 * Follows the feed at url until it is closed. The callbacks are not called before live has returned.
 * @param {Source} url
 * @param {Options} [options]
 * @returns {Feed}
 */
export function live(url, options = {}) {
  return new Feed(url, options);
}

// All times are in milliseconds.
const OPEN_TIMEOUT = 15_000; // for a response's header
const DEFAULT_KEEP_ALIVE = 15_000;
const REPLY_TIMEOUT = 2000; // for a stream that has been asked for a revision
const REACHED_TIMEOUT = 30_000;
const MIN_BACKOFF = 1000, MAX_BACKOFF = 15_000;
const VISIBLE_POLL = 2000, HIDDEN_POLL = 30_000;

class Feed {
  #source;
  #options;
  #views = Object.freeze({});
  /** Whether the keys of the result are names of views. With Select, they are data. */
  #named = false;
  #revision = 0;
  /** @type {Status} */
  #status = { state: 'connecting' };
  /** Whether the views are a result of the present source and credentials. */
  #current = false;
  /** The ID of the last event, which keeps the next instance from sending an older state. After an aged stream, it has a hash of the views. */
  #lastID = '';
  /** The pending calls of reached. */
  #waiters = new Set();
  /** The present stream, or the attempt to open one and the pause after it. Aborting it starts the next at once. */
  #attempt = new Attempt();
  /** Failures since the last result. */
  #failures = 0;
  /** Whether the browser keeps the page only for its Back button. */
  #parked = false;
  #closing = new AbortController();

  /** @param {Source} source @param {Options} options */
  constructor(source, options) {
    this.#source = checkSource(source);
    this.#options = options;
    if (globalThis.document) this.#followPage();
    queueMicrotask(() => this.#run());
  }

  /**
   * Each view's whole result, by name, or the result of a feed with Select. It is {} before the first event.
   * It is deeply frozen, and unchanged parts keep their identity. An integer that a number cannot hold is a BigInt.
   * @returns {any}
   */
  get views() { return this.#views; }

  /** The revision up to which the views are known, or 0. @returns {number} */
  get revision() { return this.#revision; }

  /** @returns {Status} */
  get status() { return this.#status; }

  /**
   * Resolves once the views include the write with this revision, after any call of onChange for it.
   * Rejects if the feed is refused, fails or is closed, if the cluster lacks the revision, and after 30 s.
   * @param {number | bigint | string} revision
   * @returns {Promise<void>}
   */
  async reached(revision) {
    const valid = /^\d+$/.test(String(revision).trim()) && Number.isSafeInteger(Number(revision)); // it has 16 digits after a restore
    if (!valid) throw new TypeError(`live: the revision ${revision} is not a non-negative safe integer`);
    this.#closing.signal.throwIfAborted();
    if (this.#current && this.#revision >= Number(revision)) return;
    const waiter = { revision: Number(revision) };
    const timer = setTimeout(() => waiter.reject(new Error(`live: the views have not reached revision ${revision} in time`)), REACHED_TIMEOUT);
    try {
      await new Promise((resolve, reject) => {
        this.#waiters.add(Object.assign(waiter, { resolve, reject }));
        if (this.#attempt.ended) this.#attempt.abort();
        else this.#ask();
      });
    } finally {
      clearTimeout(timer);
      this.#waiters.delete(waiter);
    }
  }

  /**
   * Replaces the stream, as after a sign-in or for another page of a list. The views stay until the new ones arrive,
   * and reached waits for those.
   * @param {Source} [url] The default is the previous one.
   */
  reopen(url = this.#source) {
    this.#closing.signal.throwIfAborted();
    this.#source = checkSource(url);
    this.#current = false;
    this.#failures = 0;
    this.#attempt.abort();
    this.#report('connecting');
  }

  /** Ends the stream for good. The views stay. */
  close() {
    this.#closing.abort(new Error('live: the feed is closed'));
    this.#attempt.abort();
    this.#settle(Infinity, this.#closing.signal.reason);
    this.#report('closed');
  }

  #followPage() {
    const on = (target, type, listener) => target.addEventListener(type, listener, { signal: this.#closing.signal });
    const retry = () => { if (this.#attempt.ended) this.#attempt.abort(); };
    on(window, 'online', retry);
    on(window, 'focus', retry); // the user may have signed in elsewhere
    on(document, 'visibilitychange', () => {
      if (!document.hidden) retry();
      else if (this.#attempt.slot?.onlyVisible && !this.#attempt.ended) this.#attempt.abort();
    });
    on(window, 'pagehide', () => { this.#parked = true; this.#attempt.abort(); });
    on(window, 'pageshow', () => { this.#parked = false; retry(); });
  }

  async #run() {
    if (this.#status.state === 'connecting') notify(this.#options.onStatus, this.#status);
    while (!this.#closing.signal.aborted) {
      const attempt = this.#attempt = new Attempt();
      let pause = MAX_BACKOFF;
      try {
        if (!this.#parked) pause = await this.#follow(attempt);
      } catch (error) {
        if (!attempt.signal.aborted) pause = this.#fail(attempt, error);
      }
      await attempt.end(pause);
    }
  }

  /** Reads one stream. It returns the pause before the next one if the stream ends as planned, and throws otherwise. */
  async #follow(attempt) {
    const { headers, credentials } = this.#options;
    attempt.asked = Math.max(this.#wanted(), this.#revision); // an instance that lags must not deny the session
    attempt.url = new URL(await attempt.race(valueOf(this.#source)), globalThis.document?.baseURI ?? globalThis.location?.href);
    attempt.init = { headers: new Headers(await attempt.race(valueOf(headers))), credentials, cache: 'no-store' };
    attempt.init.headers.set('Accept', 'text/event-stream');
    attempt.slot = await takeSlot(attempt.url);
    // Unlike the header Last-Event-ID, the parameter since needs no CORS preflight.
    const response = await attempt.fetch({ delta: true, since: this.#lastID, revision: attempt.asked, 'gstate-resume': true });
    if (!response.ok) throw responseError(response.status, await attempt.race(response.json().catch(() => null)), response.headers);
    if (!response.headers.get('Content-Type')?.startsWith('text/event-stream')) {
      throw responseError(response.status, { detail: 'the response is not an event stream; check the URL' });
    }
    attempt.expectEvery(2 * (Number(response.headers.get('Gstate-Keep-Alive')) || DEFAULT_KEEP_ALIVE));

    let retry;
    for await (const block of blocksOf(attempt.chunksOf(response.body))) {
      attempt.signal.throwIfAborted(); // a callback may have closed or reopened the feed
      if (block.event === 'error') {
        const problem = JSON.parse(block.data);
        throw responseError(problem.status, problem);
      }
      retry = block.retry;
      this.#lastID = block.id ?? this.#lastID;
      if (block.data === undefined) continue;
      const event = parse(block.data);
      if (attempt.streamID === undefined) this.#begin(attempt, event.revision);
      this.#named = response.headers.get('Gstate-Views') === 'true';
      this.#receive(attempt, block.event, event);
      if (!attempt.slot) return this.#waiters.size ? 100 : jitter(document.hidden ? HIDDEN_POLL : VISIBLE_POLL);
      attempt.streamID = response.headers.get('Gstate-Stream') ?? '';
      this.#ask();
    }
    if (Number(retry) < MIN_BACKOFF) return Number(retry); // the stream has reached its maximum age
    throw new Error('live: the stream has ended');
  }

  /** A first event is older than was asked for only if the cluster lacks that revision, as after it has been rebuilt. */
  #begin(attempt, revision) {
    for (const waiter of this.#waiters) {
      if (waiter.revision !== attempt.asked || waiter.revision <= revision) continue;
      this.#waiters.delete(waiter);
      waiter.reject(new Error(`live: the cluster has no revision ${waiter.revision}; it is at ${revision}`));
    }
    attempt.asked = revision;
  }

  #receive(attempt, name, event) {
    let views = this.#views;
    if (!name) views = share(views, event.patch ? event.patch.reduce(applyStep, views) : event.result ?? null);
    const changed = views !== this.#views || !this.#current;
    [this.#views, this.#revision, this.#current, this.#failures] = [views, event.revision, true, 0];
    this.#settle(event.revision); // the callers continue only after the callbacks
    if (changed) notify(this.#options.onChange, views, event.revision);
    if (!attempt.signal.aborted) this.#report(attempt.slot ? 'live' : 'polling');
  }

  /** Reports a failure, and returns the pause before the next attempt. */
  #fail(attempt, error) {
    const status = error?.status ?? 503;
    const state = status === 401 || status === 403 ? 'refused' : status === 408 || status === 429 || status >= 500 ? 'reconnecting' : 'failed';
    // The write of a later waiter may be the very one that admits the caller, so that one gets another attempt.
    if (state !== 'reconnecting') this.#settle(attempt.asked, error);
    const hurry = state !== 'reconnecting' && this.#waiters.size > 0;
    if (state === 'refused') this.#discard();
    if (!attempt.signal.aborted) this.#report(state, error);
    return hurry ? 0 : (error?.retryAfter ?? 0) + jitter(Math.min(MIN_BACKOFF * 2 ** this.#failures++, MAX_BACKOFF));
  }

  #discard() {
    const before = this.#views;
    this.#lastID = this.#lastID.split('~', 2).join('~'); // without the hash, so that the next stream sends the views again
    // The views keep their names and types, so that the page's usual code clears the screen.
    const emptied = (view) => Array.isArray(view) ? [] : isContainer(view) ? {} : typeof view === 'number' ? 0 : null;
    const empty = this.#named ? Object.fromEntries(Object.entries(before).map(([name, view]) => [name, emptied(view)])) : emptied(before);
    [this.#views, this.#revision, this.#current] = [share(before, empty), 0, false];
    if (this.#views !== before) notify(this.#options.onChange, this.#views, 0);
  }

  /** Asks an open stream to report the revision that the waiters need, because no view may have changed in it. */
  async #ask() {
    const attempt = this.#attempt, revision = this.#wanted();
    if (attempt.streamID === undefined || revision <= attempt.asked) return;
    attempt.expectReply(() => this.#revision < revision); // also behind an earlier request, which may hang
    if (attempt.asking) return;
    attempt.asked = revision;
    attempt.asking = true;
    const response = await attempt.fetch({ 'gstate-stream': attempt.streamID, revision }).catch(() => null);
    response?.body?.cancel().catch(() => {});
    attempt.asking = false;
    if (attempt.ended) return;
    if (response?.status !== 204 && this.#revision < revision) attempt.abort(); // another instance has the stream
    else this.#ask();
  }

  #wanted() {
    return [...this.#waiters].reduce((highest, { revision }) => Math.max(highest, revision), 0);
  }

  /** Resolves the waiters up to revision, or rejects them with error. */
  #settle(revision, error) {
    for (const waiter of this.#waiters) {
      if (waiter.revision > revision) continue;
      this.#waiters.delete(waiter);
      if (error) waiter.reject(error);
      else waiter.resolve();
    }
  }

  #report(state, error) {
    if (state === this.#status.state && !error) return;
    this.#status = { state, error };
    notify(this.#options.onStatus, this.#status);
  }
}

/** An Attempt has the requests of one stream, and makes them fail if the connection is silent. */
class Attempt {
  url;
  init;
  slot;
  /** Undefined until the first event. */
  streamID;
  /** The highest revision that the instance has been asked for, and whether such a request is in flight. */
  asked = 0;
  asking = false;
  ended = false;
  #aborted = new AbortController();
  #requests = new AbortController();
  #heard = Date.now();
  #limit = OPEN_TIMEOUT;
  #awaitsReply = () => false;
  #watchdog;

  /** Aborted when the feed no longer wants this attempt. That is not a failure. */
  get signal() { return this.#aborted.signal; }

  abort() {
    this.#aborted.abort();
    this.#requests.abort();
  }

  fetch(parameters) {
    const url = new URL(this.url);
    const added = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value));
    for (const name of added.keys()) if (url.searchParams.has(name)) url.searchParams.delete(name);
    url.search += `${url.search && '&'}${added}`; // leaves the encoding of a signed parameter alone
    return this.race(fetch(url, { ...this.init, signal: this.#requests.signal }));
  }

  /** Waits for promise, unless the attempt is aborted or times out first. */
  race(promise) {
    const { signal } = this.#requests;
    // Timers stand still while a laptop sleeps, but the wall clock does not.
    this.#watchdog ??= setInterval(() => {
      const limit = this.#awaitsReply() ? Math.min(this.#limit, REPLY_TIMEOUT) : this.#limit;
      if (Math.abs(Date.now() - this.#heard) > limit) this.#requests.abort(new Error('live: the connection is silent'));
    }, 250);
    return new Promise((resolve, reject) => {
      const stop = () => reject(signal.reason);
      if (signal.aborted) stop();
      signal.addEventListener('abort', stop);
      promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', stop));
    });
  }

  expectEvery(limit) { [this.#heard, this.#limit] = [Date.now(), limit]; }

  /** Shortens the silence that is allowed, for as long as pending returns true. */
  expectReply(pending) {
    if (!this.#awaitsReply()) this.#heard = Date.now();
    this.#awaitsReply = pending;
  }

  async *chunksOf(body) {
    for (const reader = body.getReader(); ;) {
      const { done, value } = await this.race(reader.read());
      if (done) return;
      this.#heard = Date.now();
      yield value;
    }
  }

  /** Frees the connection, and then waits for pause or until the attempt is aborted. */
  async end(pause) {
    this.ended = true;
    this.streamID = undefined;
    clearInterval(this.#watchdog);
    this.#requests.abort();
    await this.slot?.release?.();
    if (this.signal.aborted) return;
    await new Promise((resolve) => {
      const timer = setTimeout(resolve, pause);
      this.signal.addEventListener('abort', () => { clearTimeout(timer); resolve(); });
    });
  }
}

function checkSource(source) {
  if (typeof source === 'function') return source;
  if (!source) throw new TypeError('live: the URL is missing');
  return new URL(source, globalThis.document?.baseURI ?? globalThis.location?.href);
}

const valueOf = async (source) => typeof source === 'function' ? source() : source;

const jitter = (time) => time * (0.25 + 0.75 * Math.random());

/** Calls the application, whose exceptions must not end the stream. */
function notify(callback, ...values) {
  try {
    callback?.(...values);
  } catch (error) {
    (globalThis.reportError ?? console.error)(error);
  }
}

function responseError(status, problem, headers) {
  const retryAfter = Math.min(1000 * Number(headers?.get('Retry-After')) || 0, 60_000);
  return Object.assign(new Error(`live: status ${status}${problem?.detail ? `: ${problem.detail}` : ''}`), { status, code: problem?.code, retryAfter });
}

// Over HTTP/1.1, all tabs of a browser share six connections to a host. Streams take at most four of them, so that
// writes never wait, and hidden tabs take at most two of those.
const SLOTS = 4, HIDDEN_SLOTS = 2;

/** Returns the right to keep a stream open, or null if the feed must poll. */
async function takeSlot(url) {
  if (!globalThis.document) return {};
  if (url.protocol === 'https:' && !performance.getEntriesByType('navigation')[0]?.nextHopProtocol?.startsWith('http/1')) return {};
  try {
    for (let i = (document.hidden ? HIDDEN_SLOTS : SLOTS) - 1; i >= 0; i--) {
      const slot = await new Promise((resolve, reject) => {
        const released = navigator.locks.request(`gstate-live ${url.host} ${i}`, { ifAvailable: true }, (lock) => {
          if (!lock) return resolve(null);
          return new Promise((unlock) => resolve({ onlyVisible: i >= HIDDEN_SLOTS, release: () => { unlock(); return released; } }));
        }).catch(reject);
      });
      if (slot) return slot;
    }
    return null;
  } catch { // Only a secure context has locks. Elsewhere, tabs cannot be counted.
    return document.hidden ? null : { onlyVisible: true };
  }
}

/** Yields the fields of each complete block of server-sent events. A feed sends each field on one line. */
async function* blocksOf(chunks) {
  const decoder = new TextDecoder();
  let rest = '', block = {};
  for await (const chunk of chunks) {
    const lines = decoder.decode(chunk, { stream: true }).split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop();
    for (const line of lines) {
      const field = /^(data|event|id|retry): ?/.exec(line);
      if (field) block[field[1]] = line.slice(field[0].length).trimEnd();
      if (line.trimEnd() !== '') continue;
      if (Object.keys(block).length > 0) yield block;
      block = {};
    }
  }
}

/** Is JSON.parse, except that an integer which a number cannot hold becomes a BigInt. */
function parse(text) {
  if (!/[:,[]-?\d{16}/.test(text)) return JSON.parse(text);
  // No key of the tree is "#", and a link's value is no number, so this form cannot be mistaken for data.
  const marked = text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g,
    (token) => /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `{"#":0,"digits":"${token}"}` : token);
  return JSON.parse(marked, (_, value) => value?.['#'] === 0 ? BigInt(value.digits) : value);
}

const isContainer = (value) => typeof value === 'object' && value !== null;

const member = (container, key) => isContainer(container) && Object.hasOwn(container, key) ? container[key] : undefined;

/** Applies one operation of a JSON Patch. It copies the frozen containers on its path, and changes the others in place. */
function applyStep(root, { op, path, value }) {
  const keys = path.split('/').slice(1).map((key) => key.replaceAll('~1', '/').replaceAll('~0', '~'));
  const apply = (before, depth) => {
    if (depth === keys.length) return value;
    const key = keys[depth], last = depth === keys.length - 1, isArray = Array.isArray(before);
    if (!isContainer(before) || !(last && op === 'add') && !Object.hasOwn(before, key)) throw new Error('live: a patch does not fit the views');
    // Without a prototype, "__proto__" is a key like any other.
    const copy = !Object.isFrozen(before) ? before : isArray ? [...before] : Object.assign(Object.create(null), before);
    if (last && isArray && op === 'add') copy.splice(Number(key), 0, value);
    else if (last && isArray && op === 'remove') copy.splice(Number(key), 1);
    else if (last && op === 'remove') delete copy[key];
    else Object.defineProperty(copy, key, { value: apply(member(copy, key), depth + 1), enumerable: true, writable: true, configurable: true });
    return copy;
  };
  return apply(root, 0);
}

/** Returns a deeply frozen value that equals now, and that has the parts of before which have not changed. */
function share(before, now) {
  if (before === now || !isContainer(now)) return now;
  const isArray = Array.isArray(now), alike = isContainer(before) && Array.isArray(before) === isArray;
  const keys = Object.keys(now);
  // A patch appends new keys. Sorting makes the order independent of the events that led to the result.
  if (!isArray && Object.getPrototypeOf(now) === null) keys.sort(compareKeys);
  const built = isArray ? shareRows(alike ? before : [], now) : Object.fromEntries(keys.map((key) => [key, share(member(before, key), now[key])]));
  if (alike && Object.keys(before).length === keys.length && keys.every((key) => member(before, key) === built[key])) return before;
  return Object.isFrozen(now) ? now : Object.freeze(built);
}

/** Shares the elements of two arrays. It finds a row by its content, because rows change their positions. */
function shareRows(before, now) {
  const old = new Set(before), present = new Set(now);
  const isNew = (row) => isContainer(row) && !old.has(row);
  const textOf = (row) => JSON.stringify(row, (_, value) => typeof value === 'bigint' ? `${value}n` : value);
  const gone = new Set(before.filter((row) => isContainer(row) && !present.has(row))), byText = new Map();
  for (const row of [...gone].reverse()) {
    const text = textOf(row);
    (byText.get(text) ?? byText.set(text, []).get(text)).push(row);
  }
  const matches = now.map((row) => gone.size > 0 && isNew(row) ? byText.get(textOf(row))?.pop() : undefined);
  for (const row of matches) gone.delete(row);
  const edited = gone.values(); // the remaining rows are paired in their order
  return now.map((row, i) => isNew(row) ? share(matches[i] ?? edited.next().value, row) : row);
}

/** Orders keys as the tree does: integers first. */
function compareKeys(a, b) {
  const digits = (key) => /^(0|[1-9]\d*)$/.test(key) ? key.length : Number.MAX_SAFE_INTEGER;
  return digits(a) - digits(b) || (a < b ? -1 : 1);
}
