// The page of a gstate node. What it shows comes from the node's HTTP interface
// alone, and from no other host.
import { Problem, get, through } from './api.js';
import { format, h, set, write } from './dom.js';
import { showFaults } from './faults.js';
import { Item } from './item.js';
import { follow, onChange, root, rootAt } from './live.js';
import { followMembers } from './members.js';
import { query } from './query.js';
import { search } from './search.js';
import { visible } from './text.js';
import { Tree } from './tree.js';
import { watchList } from './watched.js';

const config = await (await fetch('page/config.json')).json();
const element = (id) => document.getElementById(id);
if (config.nodes.length) through(config.nodes[0].url);

const tree = new Tree(element('tree'), (path) => item.show(path));
let confined = false; // to a part of the state

/** go turns the page to an item. */
async function go(path) {
  if (confined) {
    rootAt(path);
    tree.base(path);
  }
  await (path.length > root.length ? tree.reveal(path) : item.show(path));
}

const item = new Item(element('item'), { go, watch: watchList(go), edit: config.edit });
search(go);
query();
onChange(() => { tree.refresh(); item.refresh(); });

const connection = element('connection');
const tell = (state) => {
  set(connection, 'data-state', state === true ? 'good' : 'bad');
  write(connection, state === true ? 'live' : wordsFor(state));
  if (state.code === 'forbidden') confined = true;
  else if (state !== true) nextNode();
};

function wordsFor(error) {
  if (error.code === 'forbidden') return 'no permission to read the whole tree: enter a path that you can read';
  return `${error instanceof Problem ? error.message : 'no response'}; retrying`;
}
// What was asked for in vain can be asked for again; that there was no answer, the header says.
addEventListener('unhandledrejection', (event) => {
  if (event.reason instanceof Problem || ['AbortError', 'TimeoutError'].includes(event.reason?.name)) event.preventDefault();
});

follow(tell);
followMembers(async (members) => {
  const self = members.find((member) => member.self);
  if (!self) return tell(new Error('the node has stopped'));
  const { cluster } = await get('v1/status');
  document.title = `${cluster} · gstate`;
  write(element('where'), `${visible(cluster)} · ${visible(self.id)} · revision ${format(self.revision)} · ${format(self.items)} items`);
  if (config.faults) await showFaults();
}, tell);

// Where the page is served for several nodes, one can choose through whose eyes it
// looks. When that one does not answer, it is the next one's.
const chooser = element('through').querySelector('select');
set(element('through'), 'hidden', config.nodes.length < 2);
chooser.append(...config.nodes.map(({ name, url }) => h('option', { value: url }, name)));
chooser.addEventListener('change', () => through(chooser.value));

let turned = 0;

function nextNode() {
  if (config.nodes.length < 2 || Date.now() - turned < 2000) return;
  turned = Date.now();
  chooser.selectedIndex = (chooser.selectedIndex + 1) % config.nodes.length;
  through(chooser.value);
}
