// The selected recipe in detail.
import { get } from './api.js';
import { h, set, write } from './dom.js';
import { Actions } from './intervene.js';
import { kindOf, kinds } from './kinds.js';
import { Poll, failureText } from './poll.js';
import { sample } from './samples.js';
import { shownPathText, summaryOf, visible } from './text.js';

const maxEntries = 100;

/** RecipeDetail follows the recipe at one dotted path. kind is the expected kind, which applies while the path is not declared. */
export class RecipeDetail {
  #views = new Map(); // by kind
  #open = true;

  constructor(element, path, kind, { edit, changed, browse, dismiss }) {
    Object.assign(this, { element, path, kind });
    this.name = shownPathText(path);
    this.poll = new Poll({ read: () => this.#read(), show: (result) => this.#show(result), fail: (error) => this.#report(failureText(error)) });
    if (edit) this.actions = new Actions(path, () => this.#open && changed());
    this.facts = h('p', { class: 'facts' });
    this.buttons = h('div', { class: 'actions' });
    this.failure = h('p', { class: 'failure', role: 'status' });
    this.body = h('div');
    element.replaceChildren(
      h('div', { class: 'bar' }, h('div', { class: 'title' }, h('h2', { id: 'recipe-title' }, this.name), this.facts), this.buttons,
        h('div', { class: 'actions' }, h('button', { type: 'button', onclick: browse }, 'Show in tree'), h('button', { type: 'button', onclick: dismiss }, 'Close'))),
      this.actions?.outcome ?? '', this.failure, this.body);
    set(element, 'hidden', false);
  }

  close() {
    this.#open = false;
    this.poll.stop();
    set(this.element, 'hidden', true);
  }

  async #read() {
    const { path, name, actions } = this;
    const recipe = await get('v1/recipe', { path, limit: maxEntries }).catch((error) => {
      if (error.code !== 'not_found') throw error;
      return { path, kind: this.kind, state: 'not in use', ...kinds.get(this.kind)?.unused };
    });
    const kind = kindOf(recipe);
    if (!this.#views.has(kind)) this.#views.set(kind, kind.detail({ path, name, actions, refresh: () => this.poll.start() }));
    const view = this.#views.get(kind);
    return { recipe, view, more: await view.read?.() };
  }

  #show({ recipe, view, more }) {
    this.kind = recipe.kind;
    this.#report('');
    if (view !== this.view) {
      this.body.replaceChildren(...view.elements);
      this.buttons.replaceChildren();
    }
    sample([recipe]);
    write(this.facts, visible([recipe.kind, summaryOf(recipe)].filter(Boolean).join(' · ')));
    this.actions?.offer(this.buttons, kindOf(recipe).actions?.(recipe, this.name) ?? []);
    view.show(recipe, more);
    if (!this.view && this.element === document.activeElement) this.element.scrollIntoView({ block: 'nearest' });
    this.view = view;
  }

  #report(failure) {
    write(this.failure, failure);
    set(this.body, 'data-stale', !!failure);
  }
}
