// Turns a health poll into findings. A finding has a kind ("bad" or "warn"), a label for the header,
// a title that says what is wrong, the effect on clients, and optionally the node's own reason and the
// age of a mirror's state.
import { bytes, count, format } from './dom.js';
import { shorten, shownPathText } from './text.js';

/** maxLag is the number of revisions by which a healthy member may trail the others. */
export const maxLag = 1000;

// The share of the memory limit at which a node logs a warning.
const memoryWarning = 0.8;

// Parts of the reason that a node is not ready. Package errtext defines them.
const diskFullText = /disk is full/;
const catchingUpText = /catching up/;

const localReads = 'Local reads, watches and this page still work, but may show stale data.';
const noWrites = `Writes and linearizable reads through this node fail. ${localReads}`;
const names = (members) => new Intl.ListFormat('en').format(members.map(({ id }) => id));
const subject = (members) => (members.length === 1 ? `Member ${names(members)} is` : `Members ${names(members)} are`);

/** unreachable is the finding for a node that does not respond to the page. */
export const unreachable = () => ({
  kind: 'bad', label: 'disconnected', title: 'This node is not responding.',
  effect: 'The page shows the last data that it received, and keeps retrying. The other nodes may still be serving clients.',
});

/** rateLimited is the finding for requests that wait because of the caller's rate limit. */
export const rateLimited = () => ({
  kind: 'warn', label: 'rate limited', title: 'Your requests exceed your rate limit.',
  effect: 'The page waits and retries, so its updates and your actions are delayed.',
});

/** diagnose returns the findings for the responses of /v1/status and /v1/survey, the most severe first. */
export function diagnose(status, members) {
  if (status.role === 'stopped') return [notReady('closed', status.error)];
  const found = [(awaitsFirstLeader(status) ? withKeptData : withStaleness)(status, availability(status, members)), memory(status.memory, status.memory_warning), disks(status, members), peers(status, members), backups(status.backup), retention(status.backup), criticalZones(members), missingZones(members)].filter(Boolean);
  return [...found.filter(({ kind }) => kind === 'bad'), ...found.filter(({ kind }) => kind !== 'bad')];
}

/** notReady is the finding for an error of /readyz, which is all that a user without read permission on the root can see. */
export function notReady(code, reason) {
  const finding = (kind, label, title, effect) => ({ kind, label, title, effect, reason });
  if (code === 'closed') return finding('bad', 'stopped', 'This node has stopped.', 'It accepts no writes and receives no updates until it is restarted. The other nodes may still be serving clients.');
  if (code === 'unauthenticated') return finding('bad', 'no access', 'This service refuses all requests.', 'The page can show nothing until the service is configured.');
  if (code === 'no_leader') return finding('bad', 'no leader', 'This node has no leader.', `Writes and linearizable reads through this node wait for a leader, or time out. ${localReads}`);
  if (diskFullText.test(reason)) return finding('bad', 'disk full', "This node's disk is full.", 'It rejects writes and receives no updates until space is freed. Local reads and this page still work, but may show stale data.');
  if (catchingUpText.test(reason)) return { ...catchingUp(), reason };
  return finding('bad', 'not ready', 'This node is not ready.', `Send writes to another node. ${localReads}`);
}

const catchingUp = () => ({
  kind: 'warn', label: 'catching up', title: 'This node has not caught up with the leader.',
  effect: `Writes and linearizable reads through this node wait until it has. ${localReads}`,
});

/** votes counts the voters, those that responded to the poll, and how many are needed. */
function votes(members) {
  const voters = members.filter(({ voter }) => voter);
  return { voters: voters.length, reachable: voters.filter(({ error }) => !error).length, quorum: Math.floor(voters.length / 2) + 1 };
}

/** age formats a number of seconds, such as "2 min 5 s". */
function age(seconds) {
  const n = Math.max(Math.round(seconds), 1);
  if (n < 60) return `${n} s`;
  return n < 3600 ? `${Math.floor(n / 60)} min ${n % 60} s` : `${Math.floor(n / 3600)} h ${Math.floor(n / 60) % 60} min`;
}

/** withStaleness adds the age of the node's state to a finding, and reports a node that is stale for no other reason. */
function withStaleness({ staleness }, finding) {
  return staleness ? { ...finding || catchingUp(), age: `The state shown here is ${age(staleness)} old.` } : finding;
}

/** awaitsFirstLeader reports whether a member serves no reads because it has had no leader since it started. Raft does not persist the commit index. */
const awaitsFirstLeader = (status) => status.role !== 'mirror' && !status.ready && status.commit_index === 0 && !status.serves_stored_state;

/** withKeptData corrects a finding for such a member, whose empty page must not pass for a loss of data. */
function withKeptData(status, finding) {
  const kept = status.items ? `Its data is kept: ${count(status.items, 'item')} at revision ${status.revision}.` : 'Any data on its disk is kept.';
  return { ...finding, effect: finding.effect.replace(localReads, `${kept} Local reads, watches and browsing resume when the node has caught up.`) };
}

/** stateSummary describes the node's state for the header. */
export function stateSummary(status) {
  const summary = `revision ${status.revision} · ${count(status.items, 'item')}`;
  if (!awaitsFirstLeader(status)) return summary;
  return status.items ? `data kept · ${summary}` : 'not caught up';
}

const cutOff = (reason) => ({
  kind: 'bad', label: 'cut off', title: 'This mirror reaches no ready member.',
  effect: `Writes and linearizable reads through it wait for a member, or time out. ${localReads}`, reason,
});

function availability(status, members) {
  if (status.role === 'mirror' && !status.upstream) return cutOff(status.not_ready);
  const { voters, reachable, quorum } = votes(members);
  if (!status.leader && voters > 0 && reachable < quorum) {
    // One node cannot tell whether the others are down or it is partitioned from them.
    return {
      kind: 'bad', label: 'no quorum',
      title: `No quorum: this node reaches ${reachable} of ${count(voters, 'voter')}, and ${quorum} ${quorum === 1 ? 'is' : 'are'} needed.`,
      effect: `${noWrites} Restart or reconnect ${names(members.filter(({ voter, error }) => voter && error))}.`,
    };
  }
  if (!status.ready) return notReady(status.leader || diskFullText.test(status.not_ready) ? 'not_ready' : 'no_leader', status.not_ready);
  const lag = Math.max(...members.map(({ revision }) => revision)) - status.revision;
  return lag > maxLag && { ...catchingUp(), reason: `${format(lag)} revisions behind` };
}

function memory({ state, limit, limited_by: member } = {}, warning) {
  if (!limit || state < memoryWarning * limit) return undefined;
  const largest = warning?.largest?.map((subtree) => `${shorten(shownPathText(subtree.path))} (${bytes(subtree.memory)})`).join(', ');
  const full = state >= limit;
  return {
    kind: full ? 'bad' : 'warn', label: full ? 'memory full' : 'memory low',
    title: full ? 'The state has reached its memory limit.' : 'The state is close to its memory limit.',
    effect: `Writes that would exceed the limit fail. Reads, watches and deletions still work. Delete items, or raise the memory budget of ${member}.`,
    reason: `${bytes(state)} of ${bytes(limit)} used${largest ? `; largest: ${largest}` : ''}`,
  };
}

/** backupAge describes the last good backup for the header. */
export const backupAge = ({ name, age: seconds }) => (name ? `backed up ${age(seconds)} ago` : 'no backup yet');

function backups(backup) {
  return backup && (backup.problem || backup.age > 2 * backup.every) && {
    kind: 'warn', label: 'backups failing', title: `Automatic backups are failing: ${backupAge(backup)}.`,
    effect: 'Reads and writes still work. Losing all disks would lose the changes since the last good backup.', reason: backup.problem,
  };
}

function retention(backup) {
  return backup?.retention_problem && {
    kind: 'warn', label: 'retention failing', title: 'Old backups are not being deleted.',
    effect: 'This does not stop new backups, so the store keeps growing. Check that the nodes may delete from it.', reason: backup.retention_problem,
  };
}

function disks(status, members) {
  const low = members.filter(({ self, disk_low: isLow }) => isLow && !(self && diskFullText.test(status.not_ready)));
  return low.length > 0 && {
    kind: 'warn', label: 'disk low', title: `${subject(low)} low on disk space.`,
    effect: 'A member with a full disk stops storing writes, but still serves local reads. Writes work while a quorum has space.',
    reason: status.disk_low ? `${bytes(status.disk_free)} free on this node` : '',
  };
}

/** criticalZones names the zones that the quorum needs. Unreachable voters count as lost, unless the quorum is lost too. */
function criticalZones(members) {
  const { reachable, quorum } = votes(members);
  const voters = members.filter(({ voter }) => voter);
  const zones = [...new Set(voters.map(({ zone }) => zone).filter(Boolean))].sort();
  const neededAmong = (running) => zones.filter((name) => running.filter(({ zone }) => zone !== name).length < quorum);
  const always = neededAmong(voters);
  const now = reachable < quorum ? always : neededAmong(voters.filter(({ error }) => !error));
  const remedy = now.length > always.length ? `Restart or reconnect ${names(voters.filter(({ error }) => error))}.` : 'Spread the voters evenly over three or more zones.';
  return now.length > 0 && {
    kind: 'warn', label: 'critical zone', title: `The loss of zone ${now.join(' or ')} would lose the quorum.`,
    effect: `Writes would then stop. ${remedy}`,
  };
}

/** missingZones has no label, so that the header stays green while an operator adds the zones one by one. */
function missingZones(members) {
  const without = members.filter(({ voter, zone }) => voter && !zone);
  return without.length > 0 && members.some(({ zone }) => zone) && {
    kind: 'warn', title: `No zone is known for ${names(without)}.`,
    effect: 'Until every voter has a zone, a poor spread may go unnoticed, and the leader does not correct it.',
  };
}

function peers(status, members) {
  const down = members.filter(({ error }) => error);
  if (!down.length || !status.ready) return undefined;
  const { reachable, quorum } = votes(members);
  const margin = reachable > quorum ? `The cluster tolerates the loss of ${count(reachable - quorum, 'more voter')}.` : 'Losing another voter may stop writes.';
  // Without a reachable quorum, the node's belief in its leader may be about to expire.
  const effect = reachable < quorum ? `This node reaches no quorum, so writes may fail. ${localReads}` : `Reads and writes still work. ${margin}`;
  return { kind: 'warn', label: 'degraded', title: `${subject(down)} unreachable from this node.`, effect };
}
