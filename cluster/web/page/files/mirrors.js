// The mirrors: a summary for each member, and the full list while the user has it open.
import { get, onSignOut } from './api.js';
import { count, format, set, write } from './dom.js';
import { fill } from './fill.js';
import { versionOf } from './members.js';
import { visible } from './text.js';

const panel = document.getElementById('mirrors');
const details = panel.querySelector('details');
const delay = (seconds) => `${(seconds * 1000).toFixed(1)} ms`;

onSignOut(() => showMirrors({ members: [] }));

/** pollMirrors returns the response of /v1/mirrors, or no mirrors if that fails. The health poll reports why. */
export const pollMirrors = () => get('v1/mirrors', { list: details.open || undefined }).catch(() => ({ members: [] }));

/** showMirrors updates the panel from a response of /v1/mirrors, and hides it if there are no mirrors. */
export function showMirrors({ members, mirrors = [] }) {
  set(panel, 'hidden', members.length === 0);
  write(details.querySelector('summary'), `List ${count(members.reduce((sum, member) => sum + member.count, 0), 'mirror')}`);
  fill('mirror-summary', members.map((member) => [visible(member.member), format(member.count), format(member.behind), delay(member.delay)]));
  set(document.getElementById('mirror-zone'), 'hidden', !mirrors.some((mirror) => mirror.zone));
  fill('mirror-list', mirrors.map((mirror) => [
    visible(mirror.id), mirror.zone ?? '', visible(mirror.member), visible(mirror.address), versionOf(mirror),
    String(mirror.revision), format(mirror.behind), delay(mirror.delay),
  ]));
}
