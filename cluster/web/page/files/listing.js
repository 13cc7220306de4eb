// One page of the recipes of a kind at or below a path.
import { get } from './api.js';
import { h, set, write } from './dom.js';
import { kindOf, kinds } from './kinds.js';
import { plotted } from './plot.js';
import { Poll, failureText } from './poll.js';
import { queues } from './queues.js';
import { sample } from './samples.js';
import { Pager, Table } from './table.js';
import { shownPathText } from './text.js';

const pageSize = 15;

/** RecipeListing follows the recipes of one kind below a dotted path. It calls select with the recipe that the user clicks. */
export class RecipeListing {
  #recipes = [];
  #selected;

  constructor(element, kind, below, select) {
    Object.assign(this, { kind, below });
    this.poll = new Poll({ read: () => this.#read(), show: (page) => this.#show(page), fail: (error) => this.#fail(error) });
    this.pager = new Pager(() => {
      this.#recipes = [];
      this.poll.start();
    });
    const link = (recipe) => h('button', { type: 'button', class: 'link key', value: recipe.path, onclick: () => select(recipe) }, shownPathText(recipe.path));
    this.table = new Table('Recipes', (recipe) => `${recipe.kind} ${recipe.path}`, [
      { name: 'Path', style: 'long', draw: (cell, recipe) => cell.firstChild ?? cell.append(link(recipe)) },
      ...kinds.get(kind).columns,
    ]);
    this.failure = h('p', { class: 'failure', role: 'status' });
    element.replaceChildren(this.failure, this.table.element, this.pager.element);
  }

  /** mark highlights the recipe at a path, and returns its button if it is on this page. */
  mark(path) {
    this.#selected = path;
    for (const button of this.table.body.querySelectorAll('.link')) set(button, 'aria-current', button.value === path && 'true');
    return this.table.body.querySelector('[aria-current]');
  }

  async #read() {
    const before = this.#recipes;
    const page = await get('v1/recipes', { path: this.below, kind: this.kind || undefined, after: this.pager.after, limit: pageSize, state: true });
    return { ...page, recipes: await withDrained(page, before) };
  }

  #show({ recipes, next, within }) {
    const kind = kinds.get(this.kind);
    this.#recipes = recipes.filter((recipe) => !this.kind || kindOf(recipe) === kind);
    sample(recipes);
    let empty = `${kind.none}${this.below ? ` at or below ${shownPathText(this.below)}` : ''}.`;
    if (within) empty = `This path is inside the recipe ${shownPathText(within.path)}.`;
    this.table.show(this.#recipes, this.pager.after ? 'There is nothing left on this page.' : empty);
    this.pager.show(next);
    this.mark(this.#selected);
    this.#report('');
    // Locks come and go. The list never shrinks, so that the controls below it stay where they are.
    const { element } = this.table;
    element.style.minHeight = `${element.offsetHeight}px`;
  }

  #fail(error) {
    if (!this.#recipes.length) this.table.show([], '');
    this.#report(error.code === 'forbidden'
      ? `You may not read ${this.below ? shownPathText(this.below) : 'the whole tree'}. Enter a path that you can read.` : failureText(error));
  }

  #report(failure) {
    write(this.failure, failure);
    set(this.table.element, 'data-stale', !!failure);
  }
}

/**
 * withDrained returns the recipes of a page, and the queues of its previous version that have drained. An empty queue is not
 * declared, and the node lists it only if it has measured it. Such a queue keeps its row for as long as its plot shows something.
 */
async function withDrained({ recipes, next }, before) {
  const all = [...recipes];
  let position = 0;
  for (const { path, kind, queue, drained = Date.now() } of before) {
    const found = all.findIndex((recipe) => recipe.path === path);
    if (found >= 0) position = found + 1;
    if (found >= 0 || !queue || Date.now() - drained > plotted || all.length >= 2 * pageSize) continue;
    const onLaterPage = next && (await get('v1/recipes', { path, kind, limit: 1 })).recipes[0]?.path === path;
    if (!onLaterPage) all.splice(position++, 0, { path, kind, drained, ...queues.unused });
  }
  return all;
}
