// The view of the recipes. The URL holds its filters and its selection: #view=recipes&kind=queue&below=jobs&recipe=jobs.mail.
import { kinds } from './kinds.js';
import { RecipeListing } from './listing.js';
import { root } from './live.js';
import { inURL, pushURL } from './location.js';
import { RecipeDetail } from './recipe.js';
import { choices, markChoice } from './table.js';
import { parsePath, pathText } from './text.js';

const [panel, form, listingElement, detailElement] = ['recipes', 'below', 'listing', 'recipe'].map((id) => document.getElementById(id));
const field = form.querySelector('input');

/** Recipes is the whole view. It calls browse with a path to show in the tree, and narrowed with the path that the user filters by. */
export class Recipes {
  constructor({ edit, browse, narrowed }) {
    Object.assign(this, { edit, browse });
    this.kinds = choices('Kind', [...kinds].map(([kind, { label }]) => [kind, label]), (kind) => this.#go({ kind, recipe: '' }));
    form.before(this.kinds);
    field.addEventListener('input', () => {
      field.setCustomValidity(parsePath(field.value.trim()) ? '' : 'Separate keys with dots, and quote a key that contains one: hosts."example.com".');
      if (!field.value) form.requestSubmit();
    });
    form.addEventListener('submit', (event) => {
      event.preventDefault();
      const path = parsePath(field.value.trim());
      narrowed(path);
      this.#go({ below: pathText(path), recipe: '' });
    });
    addEventListener('resize', () => this.listing?.table.element.style.removeProperty('min-height'));
  }

  /** show follows what the URL selects. selectedKind is the kind of the selected recipe, if it is known. */
  show(selectedKind) {
    const kind = kinds.has(inURL('kind')) ? inURL('kind') : '';
    const [below, path] = [inURL('below') || pathText(root), inURL('recipe')];
    if (kind !== this.listing?.kind || below !== this.listing.below) {
      this.listing?.poll.stop();
      this.listing = new RecipeListing(listingElement, kind, below, (recipe) => this.#select(recipe));
      field.value = below;
      field.setCustomValidity('');
      markChoice(this.kinds, kind);
    }
    if (path !== this.detail?.path) {
      this.detail?.close();
      this.detail = path ? new RecipeDetail(detailElement, path, selectedKind ?? kind, {
        edit: this.edit, changed: () => this.#refresh(), browse: () => this.browse(parsePath(path) ?? []), dismiss: () => this.#dismiss(),
      }) : undefined;
    }
    this.listing.mark(path);
    this.shown = true;
    this.#refresh();
  }

  /** hide stops all polling until the next show. */
  hide() {
    this.shown = false;
    for (const part of [this.listing, this.detail]) part?.poll.stop();
  }

  /** forget removes all recipes from the page until the next show. */
  forget() {
    this.hide();
    this.detail?.close();
    this.listing = this.detail = undefined;
    for (const element of [listingElement, detailElement]) element.replaceChildren();
  }

  #refresh() {
    if (this.shown) for (const part of [this.listing, this.detail]) part?.poll.start();
  }

  #go(parameters, selectedKind) {
    pushURL(parameters);
    this.show(selectedKind);
  }

  #select({ path, kind }) {
    this.#go({ recipe: path }, kind);
    detailElement.focus();
  }

  #dismiss() {
    (this.listing.mark(this.detail.path) ?? panel).focus();
    this.#go({ recipe: '' });
  }
}
