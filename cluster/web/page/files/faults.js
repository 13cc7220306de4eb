// Buttons that do to a member what a data centre does to it one day. Only the demo has them.
import { h, set, write } from './dom.js';
import { listMembers } from './members.js';

const faults = {
  kill: { does: 'Kill', undoes: 'Start' },
  pause: { does: 'Pause', undoes: 'Resume' },
  cut: { does: 'Partition', undoes: 'Reconnect' },
};
const table = document.getElementById('members');
const traffic = h('button', { type: 'button', class: 'traffic', onclick: () => order('', 'traffic', !present.traffic) });
let present = { members: {} };

/** showFaults gives the members that the demo can do something to their buttons. */
export async function showFaults() {
  present = await (await fetch('faults')).json();
  show();
}

async function order(member, fault, on) {
  const body = JSON.stringify({ member, fault, on });
  present = await (await fetch('faults', { method: 'POST', body, headers: { 'Content-Type': 'application/json' } })).json();
  show();
}

function show() {
  listMembers(Object.keys(present.members)); // no node lists them while all are down
  if (!table.querySelector('.faults')) {
    table.tHead.rows[0].append(h('th', { class: 'faults' }, 'Faults'));
    document.querySelector('#cluster .bar').append(traffic);
  }
  write(traffic, present.traffic ? 'Stop write load' : 'Start write load');
  set(traffic, 'aria-pressed', String(present.traffic));
  for (const row of table.tBodies[0].rows) {
    const id = row.dataset.member;
    const state = present.members[id];
    if (!state) continue;
    const cell = row.querySelector('.faults') ?? row.appendChild(buttons(id, state));
    for (const button of cell.children) {
      const { fault } = button.dataset;
      write(button, state[fault] ? faults[fault].undoes : faults[fault].does);
      set(button, 'aria-label', `${button.textContent} ${id}`);
      set(button, 'aria-pressed', String(state[fault]));
      button.disabled = fault !== 'kill' && state.kill;
    }
  }
}

const buttons = (id, state) => h('td', { class: 'faults' }, ...Object.keys(faults).filter((fault) => fault in state).map((fault) =>
  h('button', { type: 'button', 'data-fault': fault, onclick: () => order(id, fault, !present.members[id][fault]) })));
