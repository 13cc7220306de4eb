// What has happened to the members while the page was open, also for those who hear it.
import { onSignOut } from './api.js';
import { h } from './dom.js';
import { visible } from './text.js';

const [list, most] = [document.getElementById('events'), 50];
const time = new Intl.DateTimeFormat([], { timeStyle: 'long' });
let before;

onSignOut(() => {
  before = undefined;
  list.replaceChildren();
});

/** tellEvents compares what is known of the members, each as {id, leads, health}, with the last time. */
export function tellEvents(members) {
  const events = before ? members.flatMap((member) => changes(member, before.find(({ id }) => id === member.id))) : [];
  before = members;
  for (const event of events) list.prepend(h('p', {}, h('time', {}, time.format(new Date())), ' ', event));
  while (list.children.length > most) list.lastChild.remove();
}

function changes(now, was) {
  const id = visible(now.id);
  if (!was) return [`${id} joined the cluster`];
  return [now.health !== was.health && `${id}: ${now.health}`, now.leads && !was.leads && `${id} is now the leader`].filter(Boolean);
}
