// Tests of live.js against scripted responses. TestFeedScriptInNodeJS runs them, and passes a directory with their inputs.
import assert from 'node:assert/strict';
import { EventEmitter, on } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { describe, it } from 'node:test';
import { pathToFileURL } from 'node:url';

const dir = process.argv[2];
const { live } = await import(pathToFileURL(`${dir}/live.mjs`));

// The script measures silence by the wall clock. That moves only when a test moves it, so a slow machine breaks no stream.
let now = 0;
Date.now = () => now;

function queue(emitter, name) {
  const events = on(emitter, name);
  return async () => (await events.next()).value;
}

/** Opens a feed, and returns functions that wait for its next request, change and status. */
async function start(t, options) {
  const server = createServer(), calls = new EventEmitter();
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  const nextRequest = queue(server, 'request'), change = queue(calls, 'change'), nextStatus = queue(calls, 'status');
  const feed = live(`http://127.0.0.1:${server.address().port}/live?own=a%20b`, {
    onChange: (...values) => calls.emit('change', ...values), onStatus: (status) => calls.emit('status', status), ...options,
  });
  t.after(() => { feed.close(); server.close(); server.closeAllConnections(); });
  const request = async () => {
    const [{ url, headers }, response] = await nextRequest();
    const send = (text) => response.write(text);
    return {
      url, headers, response, send, parameter: (name) => new URL(url, 'http://test').searchParams.get(name),
      refuse: (status) => response.writeHead(status).end('{"code":"why"}'),
      open(revision, result, keepAlive = 60_000, named = false) {
        response.writeHead(200, { 'Content-Type': 'text/event-stream', 'Gstate-Stream': 'S', 'Gstate-Keep-Alive': keepAlive, 'Gstate-Views': named });
        send(`id: ${revision}\ndata: {"revision":${revision},"result":${result},"reset":true}\n\nretry: 3000\n\n`);
        return this;
      },
    };
  };
  const state = async (want) => {
    for (;;) {
      const [status] = await nextStatus();
      if (status.state === want) return status;
    }
  };
  return { feed, request, change, state, nextStatus };
}

const progress = (revision) => `event: progress\ndata: {"revision":${revision}}\n\n`;
const textOf = (value) => JSON.stringify(value, (_, part) => typeof part === 'bigint' ? `${part}n` : part);

describe('live.js', { concurrency: true, timeout: 120_000 }, () => {
  it('has each result after its patch, with awkward keys and large integers', async (t) => {
    const { feed, request } = await start(t);
    const stream = (await request()).open(1, 'null');
    let revision = 1;
    for (const { result, patch } of JSON.parse(readFileSync(`${dir}/series.json`))) {
      const before = feed.views, beforeText = textOf(before);
      stream.send(`data: {"revision":${++revision},"patch":${patch}}\n\n`);
      while (feed.revision < revision) await new Promise(setImmediate);
      const want = JSON.parse(result.replace(/9007199254740993|-9223372036854775808/g, '"$&n"'));
      assert.equal(textOf(feed.views), textOf(want));
      assert.equal(textOf(before), beforeText);
      assert.ok(Object.isFrozen(feed.views));
    }
    assert.deepEqual(Object.keys(Object.prototype), []);
  });

  it('keeps unchanged parts through patches and a reconnection', async (t) => {
    const { feed, request, change, state } = await start(t, { headers: async () => ({ Authorization: 'Bearer x' }) });
    const stream = (await request()).open(1, '{"list":[{"k":1,"v":[1]},{"k":2,"v":[2]}],"other":{"__proto__":{"a":1}}}');
    assert.equal(stream.url, '/live?own=a%20b&delta=true&gstate-resume=true');
    assert.equal(stream.headers.authorization, 'Bearer x');
    const [first] = await change();
    assert.equal(first.other.a, undefined);
    stream.send('id: 2\ndata: {"revision":2,"patch":[{"op":"remove","path":"/list/0"},{"op":"add","path":"/list/1","value":{"k":1,"v":[1]}}]}\n\n');
    const [second] = await change();
    assert.ok(second.list[1] === first.list[0] && second.other === first.other && first.list[0].k === 1);
    stream.response.end('id: 3\ndata: {"revision":3,"result":{}}\n'); // incomplete
    await state('reconnecting');
    assert.equal(feed.views, second);
    const next = (await request()).open(4, '{"list":[{"k":1,"v":[1]},{"k":3,"v":[2]}],"other":{"__proto__":{"a":1}}}');
    assert.deepEqual([next.parameter('since'), next.parameter('revision')], ['2', '2']);
    const [third] = await change();
    assert.ok(third.list[0] === first.list[0] && third.list[1].v === first.list[1].v && third.other === first.other);
    next.response.end();
    (await request()).open(5, JSON.stringify(third));
    while (feed.revision < 5) await new Promise(setImmediate);
    assert.equal(feed.views, third);
  });

  it('returns the hash of its views after an aged stream, unless it has discarded them', async (t) => {
    const { feed, request, change } = await start(t);
    const age = (stream, revision) => stream.response.end(`${progress(revision)}id: ${revision}-cluster~7~hash\nretry: 100\n\n`);
    age((await request()).open(1, '{"a":[1]}'), 2);
    const [first] = await change();
    const second = await request();
    assert.equal(second.parameter('since'), '2-cluster~7~hash');
    second.response.writeHead(200, { 'Content-Type': 'text/event-stream' });
    second.send('id: 3\ndata: {"revision":3,"patch":[],"exists":true,"synced":true}\n\n');
    age(second, 4);
    const third = await request();
    assert.ok(feed.views === first && feed.revision === 4);
    third.refuse(401);
    assert.deepEqual(await change(), [{}, 0]);
    assert.equal((await request()).parameter('since'), '4-cluster~7');
  });

  it('reads events that arrive byte by byte', async (t) => {
    const { request, change } = await start(t);
    const stream = (await request()).open(1, '[]');
    await change();
    for (const byte of Buffer.from(': keep-alive\r\n\r\ndata: {"revision":2,"result":["é😀"]}\r\n\r\n')) {
      stream.send(Buffer.of(byte));
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
    assert.deepEqual(await change(), [['é😀'], 2]);
  });

  for (const [status, want] of [[401, 'refused'], [403, 'refused'], [429, 'reconnecting'], [503, 'reconnecting'], [400, 'failed']]) {
    for (const asEvent of [false, true]) {
      it(`is ${want} after status ${status}${asEvent ? ' in an event' : ''}, and recovers`, async (t) => {
        const { feed, request, change, state, nextStatus } = await start(t);
        const stream = (await request()).open(1, '{"a":1}');
        await Promise.all([change(), state('live')]);
        stream.response.end(asEvent ? `event: error\ndata: {"status":${status},"code":"why"}\n\n` : 'retry: 100\n\n');
        if (!asEvent) (await request()).refuse(status);
        const [{ state: got, error }] = await nextStatus(); // the end by age is no failure
        assert.deepEqual([got, error.status, error.code], [want, status, 'why']);
        if (want === 'refused') assert.deepEqual(await change(), [{}, 0]);
        else assert.deepEqual(feed.views, { a: 1 });
        (await request()).open(2, '{"a":2}');
        assert.deepEqual(await change(), [{ a: 2 }, 2]);
      });
    }
  }

  it('keeps only the names and types of views after a refusal', async (t) => {
    const { request, change } = await start(t);
    const stream = (await request()).open(1, '{"count":1,"item":"a","keyed":{"a":1},"list":[1]}', 60_000, true);
    await change();
    stream.response.end('event: error\ndata: {"status":403}\n\n');
    assert.deepEqual(await change(), [{ count: 0, item: null, keyed: {}, list: [] }, 0]);
  });

  it('leaves a page that is no stream', async (t) => {
    const { request, state } = await start(t);
    (await request()).response.end('<html>');
    assert.match((await state('failed')).error.message, /not an event stream/);
  });

  it('asks for a revision, and replaces the stream if another instance has it', async (t) => {
    const { feed, request, change } = await start(t);
    const stream = (await request()).open(1, '{}');
    await change();
    await feed.reached(1n);
    let reached = feed.reached(5);
    const asked = await request();
    assert.deepEqual([asked.parameter('gstate-stream'), asked.parameter('revision')], ['S', '5']);
    asked.response.writeHead(204).end();
    stream.send(progress(5));
    await reached;
    reached = feed.reached('7');
    (await request()).response.writeHead(404).end();
    const next = (await request()).open(7, '{}');
    assert.deepEqual([next.parameter('gstate-stream'), next.parameter('revision')], [null, '7']);
    await reached;
    await assert.rejects(feed.reached(undefined), TypeError);
    reached = feed.reached(20);
    feed.close();
    await assert.rejects(reached, /closed/);
  });

  it('waits for a revision of 16 digits, as a cluster has after a restore', async (t) => {
    const { feed, request, change } = await start(t);
    const revision = 1_800_000_000_000_000;
    (await request()).open(revision, '"restored"');
    await change();
    await feed.reached(`${revision}\n`);
    assert.equal(feed.revision, revision);
    await assert.rejects(feed.reached(2n ** 53n), TypeError);
  });

  it('lets only a stream that waited for a sign-in refuse it', async (t) => {
    const { feed, request } = await start(t);
    const early = await request(), reached = feed.reached(5);
    early.refuse(401);
    assert.equal((await request()).open(5, '{"user":"anna"}').parameter('revision'), '5');
    await reached;
    feed.reopen();
    const again = feed.reached(5); // the views are still those of the old stream
    (await request()).refuse(403);
    await assert.rejects(again, { status: 403 });
  });

  it('asks for a revision of a rebuilt cluster, which is below the one that it resumed from', async (t) => {
    const { feed, request, change } = await start(t);
    (await request()).open(1000, '"old"').response.end();
    await change();
    const stream = (await request()).open(5, '"new"');
    assert.deepEqual(await change(), ['new', 5]);
    const reached = feed.reached(6), asked = await request();
    assert.deepEqual([asked.parameter('gstate-stream'), asked.parameter('revision')], ['S', '6']);
    stream.send(progress(6));
    await reached;
  });

  it('rejects a revision that the cluster lacks, and still asks for others', async (t) => {
    const { feed, request, change } = await start(t);
    (await request()).open(5, '"rows"');
    await change();
    const mistaken = assert.rejects(feed.reached(99999), /has no revision 99999; it is at 5/);
    (await request()).refuse(404);
    const stream = (await request()).open(5, '"rows"');
    await mistaken;
    const reached = feed.reached('6\n'), asked = await request();
    assert.equal(asked.parameter('revision'), '6');
    stream.send(progress(6));
    await reached;
  });

  it('rejects a waiter at once if the function for the headers is refused', async (t) => {
    let calls = 0;
    const feed = live('http://127.0.0.1/never-requested', {
      headers() {
        if (++calls > 1) feed.close();
        throw Object.assign(new Error('cannot renew the token'), { status: 401 });
      },
    });
    t.after(() => feed.close());
    await assert.rejects(feed.reached(5), { status: 401 });
  });
});

// These tests move the clock, so they run one at a time.
describe('live.js and silence', { timeout: 120_000 }, () => {
  it('reconnects after two keep-alives, as after a sleep in which no timer ran', async (t) => {
    const { request, state } = await start(t);
    (await request()).open(1, '{}', 3_600_000);
    await state('live');
    now += 2 * 3_600_000 + 1;
    assert.match((await state('reconnecting')).error.message, /silent/);
  });

  for (const hangs of [false, true]) {
    it(`replaces a stream that does not report a revision${hangs ? ', behind a request that hangs' : ''}`, async (t) => {
      const { feed, request, change } = await start(t);
      const stream = (await request()).open(1, '{}');
      await change();
      if (hangs) {
        const earlier = feed.reached(5);
        await request();
        stream.send(progress(5));
        await earlier;
      }
      const reached = feed.reached(7);
      if (!hangs) (await request()).response.writeHead(204).end();
      now += 2001;
      const next = (await request()).open(7, '{}');
      assert.deepEqual([next.parameter('gstate-stream'), next.parameter('revision')], [null, '7']);
      await reached;
    });
  }
});

it('continues after an exception in onChange', { timeout: 120_000 }, async (t) => {
  const logged = t.mock.method(console, 'error', () => {});
  const { feed, request } = await start(t, { onChange() { throw new Error('a bug in the page'); } });
  (await request()).open(1, '{}').send(progress(2));
  await feed.reached(2);
  assert.deepEqual([feed.status.state, logged.mock.callCount()], ['live', 1]);
});
