// The members: what each says of itself, and how far it is behind.
import { Problem, get, pause, visibleAgain } from './api.js';
import { count, format, h, set, write } from './dom.js';
import { tellEvents } from './events.js';
import { Plot } from './plot.js';
import { visible } from './text.js';

const rows = new Map();
const body = document.querySelector('#members tbody');
const writes = new Plot('Writes', (n) => `${format(n)}/s`);
const latencies = new Plot('Write latency', (n) => `${format(n)} ms`);
const lags = new Plot('Maximum lag', (n) => count(n, 'revision'));
let last;

/**
 * followMembers asks again and again, if the user may know. told is called with each survey, and lost
 * when there is no answer.
 */
export async function followMembers(told, lost) {
  document.getElementById('plots').append(writes.element, latencies.element, lags.element);
  for (;;) {
    await visibleAgain();
    try {
      const { members } = await get('v1/survey');
      show(members);
      await told(members);
    } catch (error) {
      if (error.code === 'forbidden') return set(document.getElementById('cluster'), 'hidden', true);
      if (!(error instanceof Problem) && error.name !== 'AbortError') lost(error);
    }
    await pause(1000);
  }
}

function show(members) {
  const newest = Math.max(...members.map((member) => member.revision));
  members.forEach((member, i) => {
    if (!rows.has(member.id)) rows.set(member.id, rowOf(member, i));
    update(rows.get(member.id), member, newest - member.revision);
  });
  for (const [id, row] of rows) {
    if (members.some((member) => member.id === id)) continue;
    row.remove();
    rows.delete(id);
  }
  tellEvents(members.map((member) => ({ id: member.id, leads: member.role === 'leader', health: healthOf(member, newest - member.revision).text })));
  plot(members, newest);
}

function rowOf(member, place) {
  const cell = (name) => h('td', { 'data-name': name });
  const row = h('tr', { 'data-member': member.id },
    h('th', { scope: 'row' }, h('i', { class: `swatch line${place % 6}` }), visible(member.id), ' ', h('small')),
    cell('Role'), cell('Health'), cell('Revision'), cell('Lag'), cell('Round trip'));
  body.append(row);
  return row;
}

function update(row, member, behind) {
  const [role, health, revision, lag, trip] = row.querySelectorAll('td[data-name]');
  const answers = !member.error;
  write(row.querySelector('small'), member.self ? 'this node' : '');
  const state = healthOf(member, behind);
  set(row, 'data-state', state.kind);
  set(row, 'title', member.error || member.address);
  set(row, 'data-role', member.role || 'unknown');
  write(role, answers ? member.role + (member.voter ? '' : ', non-voter') : '–');
  write(health, state.text);
  write(revision, answers ? format(member.revision) : '–');
  write(lag, answers ? format(behind) : '–');
  write(trip, member.self ? '–' : answers ? `${(member.round_trip * 1000).toFixed(1)} ms` : '–');
}

/** healthOf says the worst that is known of a member. */
function healthOf(member, behind) {
  if (member.error) return { kind: 'bad', text: 'unreachable' };
  if (member.role === 'stopped') return { kind: 'bad', text: 'stopped' };
  if (!member.ready) return { kind: 'warn', text: member.role === 'candidate' ? 'election in progress' : 'not ready' };
  if (member.disk_low) return { kind: 'warn', text: 'disk almost full' };
  if (behind > 1000) return { kind: 'warn', text: 'catching up' };
  return { kind: 'good', text: 'healthy' };
}

function plot(members, newest) {
  const at = Date.now();
  const each = (value) => Object.fromEntries(members.map((member, i) => [`line${i % 6}`, member.error ? undefined : value(member)]));
  if (last && newest >= last.newest) writes.add(at, { line0: 1000 * (newest - last.newest) / (at - last.at) });
  latencies.add(at, each((member) => latency(member, last?.members.find(({ id }) => id === member.id))));
  lags.add(at, each((member) => newest - member.revision));
  last = { at, newest, members };
}

/** latency is how long the writes took that were made on a member since it was last asked, in milliseconds. */
function latency(now, before) {
  const writes = now.writes - before?.writes;
  return writes > 0 ? 1000 * (now.write_time - before.write_time) / writes : undefined;
}
