// The page of a gstate node. What it shows comes from the node's HTTP interface
// alone, and from no other host.
import { Problem, onSignOut, through } from './api.js';
import { report } from './banner.js';
import { ignoreRepeatedClicks } from './clicks.js';
import { backupAge, stateSummary, unreachable } from './diagnose.js';
import { h, set, write } from './dom.js';
import { showFaults } from './faults.js';
import { followHealth } from './health.js';
import { Item } from './item.js';
import { follow, onChange, readableAround, root, rootAt } from './live.js';
import { inURL, pathInURL, pushPath, pushURL } from './location.js';
import { showMembers } from './members.js';
import { showMirrors } from './mirrors.js';
import { query } from './query.js';
import { pollQuotas } from './quotas.js';
import { Recipes } from './recipes.js';
import { search } from './search.js';
import { choices, markChoice } from './table.js';
import { isWithin, parsePath, visible } from './text.js';
import { Tree } from './tree.js';
import { hasTTL } from './ttl.js';
import { pollWatched, watchList } from './watched.js';

const config = await (await fetch('page/config.json')).json();
const element = (id) => document.getElementById(id);
if (config.nodes.length) through(config.nodes[0].url);
ignoreRepeatedClicks();

const tree = new Tree(element('tree'), async (path) => {
  if (!await item.mayShow(path)) return false;
  pushPath(path);
  item.show(path);
  return true;
});
let confined = false; // to a part of the state
let rootReadable = true;

/** show selects an item without changing the URL. The item need not exist. */
async function show(path) {
  item.show(path);
  if (confined && !(rootReadable && isWithin(path, root))) {
    const readable = await readableAround(path);
    if (!isWithin(path, item.path) || !isWithin(item.path, path)) return; // the user has moved on
    if (readable) confine(readable);
  }
  await tree.reveal(isWithin(path, root) ? path : root);
}

/** confine limits the tree, the search and the change stream to a subtree. */
function confine(path) {
  rootReadable = true;
  rootAt(path);
  tree.base(path);
  showView();
  refreshOverview();
}

/** go selects an item and records it in the browser's history, unless the user prefers to keep a draft. */
async function go(path) {
  if (!await item.mayShow(path)) return;
  pushPath(path);
  showView();
  return show(path);
}

const item = new Item(element('item'), { go, watch: watchList(go), edit: config.edit });
search(go);
query();
element('rank').addEventListener('click', ({ target }) => {
  tree.rank(!tree.ranked);
  set(target, 'aria-pressed', String(tree.ranked));
});

const recipes = new Recipes({ edit: config.edit, browse: go, narrowed });
const inRecipes = () => inURL('view') === 'recipes';
const views = choices('View', [['', 'Overview'], ['recipes', 'Recipes']], (view) => {
  pushURL({ view });
  showView();
  refreshOverview();
});
element('where').before(views);

/** narrowed follows the filter of the recipes, for a user who may read only a subtree. */
async function narrowed(path) {
  if (confined && path.length && await item.mayShow(path)) show(path);
}

/** showView shows the view that the URL selects. */
function showView() {
  markChoice(views, inRecipes() ? 'recipes' : '');
  set(element('overview'), 'hidden', inRecipes());
  set(element('recipes-view'), 'hidden', !inRecipes());
  if (inRecipes()) recipes.show();
  else recipes.hide();
}

function refreshOverview() {
  if (!inRecipes()) for (const view of [tree, item]) view.refresh();
}

/** showURL shows all that the URL selects. A user who may read only a subtree starts at any path that the URL names. */
async function showURL() {
  const named = pathInURL();
  const path = confined && !named.length ? parsePath(inURL('below') || inURL('recipe')) ?? [] : named;
  if (await item.mayShow(path)) show(path);
  else pushPath(item.path); // the browser has already changed the URL
  showView();
  refreshOverview();
}

onChange(refreshOverview);
addEventListener('popstate', showURL);
addEventListener('beforeunload', (event) => {
  if (item.hasDraft) event.preventDefault();
});
document.addEventListener('keydown', (event) => {
  if (event.key !== '/' || event.target.closest('input, textarea')) return;
  event.preventDefault();
  element(inRecipes() ? 'below' : 'search').querySelector('input').focus();
});
// Following this link would replace the path in the URL.
document.querySelector('.skip').addEventListener('click', (event) => {
  event.preventDefault();
  element(inRecipes() ? 'recipes' : 'state').focus();
});

/** streamChanged receives the state of the change stream: true, or an error. */
function streamChanged(state) {
  if (state === true) {
    rootReadable = true;
    return report('stream', []);
  }
  if (state.code !== 'forbidden') {
    report('stream', [state instanceof Problem && state.code ? {
      kind: 'bad', label: 'not updating', title: 'This node rejects live updates.',
      effect: 'The page shows the last data that it received, and keeps retrying.', reason: state.message,
    } : unreachable()]);
    return nextNode();
  }
  report('stream', [{ kind: 'bad', code: state.code, label: 'no permission to read the whole tree: enter a path that you can read' }]);
  rootReadable = false;
  if (confined) return;
  confined = true;
  if (['path', 'below', 'recipe'].some(inURL)) showURL();
}

// What was asked for in vain can be asked for again; that there was no answer, the header says.
addEventListener('unhandledrejection', (event) => {
  if (event.reason instanceof Problem || ['AbortError', 'TimeoutError'].includes(event.reason?.name)) event.preventDefault();
});

onSignOut(() => {
  confined = false;
  for (const source of ['health', 'stream']) report(source, undefined);
  document.title = 'gstate';
  write(element('where'), '');
  set(element('cluster'), 'hidden', false);
  item.forget();
  recipes.forget();
  confine([]);
  show(item.path);
});

function refreshFaults() {
  if (config.faults) showFaults().catch(() => {}); // the banner reports a demo that has exited
}

refreshFaults(); // the first poll of a paused node takes long
showURL();
follow(streamChanged);
followHealth(({ findings, status, members, mirrors, down }) => {
  report('health', findings);
  if (down) nextNode();
  else if (!inRecipes()) for (const view of [tree, item]) if (hasTTL(view.element)) view.refresh();
  pollWatched(rootReadable ? root : undefined);
  refreshFaults();
  if (!status) return;
  showMembers(members);
  showMirrors(mirrors);
  if (!inRecipes()) pollQuotas();
  const role = status.role !== 'mirror' ? '' : status.upstream ? ` · mirror of ${visible(status.upstream)}` : ' · mirror';
  const zone = status.zone ? ` · zone ${visible(status.zone)}` : '';
  const backup = status.backup ? ` · ${backupAge(status.backup)}` : '';
  document.title = `${status.cluster} · gstate`;
  write(element('where'), `${visible(status.cluster)} · ${visible(status.id)}${zone}${role} · ${stateSummary(status)}${backup}`);
}, () => set(element('cluster'), 'hidden', true));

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
