// The members: what each says of itself, and how far it is behind.
import { onSignOut } from './api.js';
import { maxLag } from './diagnose.js';
import { count, format, h, set, write } from './dom.js';
import { tellEvents } from './events.js';
import { Plot } from './plot.js';
import { visible } from './text.js';

const rows = new Map();
const body = document.querySelector('#members tbody');
const writes = new Plot('Writes', 'writes/s', (n) => `${format(n)}/s`);
const latencies = new Plot('Write latency', 'ms', (n) => `${format(n)} ms`);
const lags = new Plot('Maximum lag', 'revisions', (n) => count(n, 'revision'));
document.getElementById('plots').append(writes.element, latencies.element, lags.element);
let last;

onSignOut(() => {
  rows.clear();
  body.replaceChildren();
  last = undefined;
  for (const chart of [writes, latencies, lags]) chart.clear();
});

/** showMembers updates the table, the event log and the charts from a response of /v1/survey. */
export function showMembers(members) {
  const newest = Math.max(...members.map((member) => member.revision));
  set(body.parentElement, 'data-zones', members.some(({ zone }) => zone));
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

/** listMembers fills an empty table with members of which only the IDs are known. */
export function listMembers(ids) {
  if (rows.size) return;
  ids.forEach((id, i) => {
    rows.set(id, rowOf({ id }, i));
    for (const cell of rows.get(id).querySelectorAll('td')) write(cell, cell.dataset.name === 'Health' ? 'unknown' : '–');
  });
}

function rowOf(member, place) {
  const cell = (name) => h('td', { 'data-name': name });
  const row = h('tr', { 'data-member': member.id },
    h('th', { scope: 'row' }, h('i', { class: `swatch line${place % 6}` }), visible(member.id), ' ', h('small')),
    cell('Address'), cell('Zone'), cell('Version'), cell('Role'), cell('Health'), cell('Revision'), cell('Lag'), cell('Round trip'));
  body.append(row);
  return row;
}

function update(row, member, behind) {
  const [address, zone, version, role, health, revision, lag, trip] = row.querySelectorAll('td[data-name]');
  const answers = !member.error;
  write(row.querySelector('small'), member.self ? 'this node' : '');
  const state = healthOf(member, behind);
  set(row, 'data-state', state.kind);
  set(row, 'title', member.error);
  write(address, visible(member.address) || '–');
  write(zone, visible(member.zone ?? '–'));
  write(version, answers ? versionOf(member) : '–');
  set(version, 'title', member.version);
  set(row, 'data-role', member.role || 'unknown');
  write(role, answers ? member.role + (member.voter ? '' : ', non-voter') : '–');
  write(health, state.text);
  write(revision, answers ? String(member.revision) : '–');
  write(lag, answers ? format(behind) : '–');
  write(trip, member.self ? '–' : answers ? `${(member.round_trip * 1000).toFixed(1)} ms` : '–');
}

/** versionOf shortens a Go pseudo-version to its commit, and adds the highest feature level that the member supports. */
export function versionOf({ version, known_level: level }) {
  if (!version) return 'unknown';
  return `${visible(version.replace(/^v.*[-.]\d{14}-([0-9a-f]{8})[0-9a-f]{4}/, '$1'))}, level ${level}`;
}

/** healthOf says the worst that is known of a member. */
function healthOf(member, behind) {
  if (member.error) return { kind: 'bad', text: 'unreachable' };
  if (member.role === 'stopped') return { kind: 'bad', text: 'stopped' };
  if (!member.ready) return { kind: 'warn', text: member.role === 'candidate' ? 'election in progress' : 'not ready' };
  if (member.disk_low) return { kind: 'warn', text: 'disk almost full' };
  if (behind > maxLag) return { kind: 'warn', text: 'catching up' };
  if (member.scheduling_delay) return { kind: 'warn', text: 'short of CPU' };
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
