// What has become of an item, as long as the node remembers it.
import { get, stream } from './api.js';
import { format, h, write } from './dom.js';
import { onChange, steady } from './live.js';
import { brief, pathText, visible } from './text.js';

const most = 200;

/** History lists the changes of an item, the newest first. */
export class History {
  #path = [];
  #seen;

  constructor() {
    this.note = h('p', { class: 'note' });
    this.list = h('ol', { class: 'history', tabindex: '0', 'aria-label': 'Changes, newest first' });
    this.element = h('details', { ontoggle: () => this.show(this.#path) }, h('summary', {}, 'History'), this.note, this.list);
    this.refresh = steady(() => this.#read());
    onChange(() => this.refresh());
  }

  show(path) {
    this.#path = path;
    this.#seen = undefined;
    this.list.replaceChildren();
    write(this.note, 'Loading…');
    return this.refresh();
  }

  /** read takes what the node remembers and is not listed yet, and ends the stream then: a browser has few. */
  async #read() {
    if (!this.element.open) return;
    const path = this.#path;
    const { remembered } = await get('v1/status');
    const since = Math.max(this.#seen ?? 0, remembered);
    if (this.#seen < remembered) this.list.prepend(h('li', {}, 'Some changes here are no longer retained.'));
    for await (const { data } of stream({ path: pathText(path), since, 'end-when-slow': true, 'only-changes': true })) {
      if (path !== this.#path) return;
      this.#add(data);
      this.#seen = data.revision;
      if (data.synced) break;
    }
    write(this.note, `This node retains changes since revision ${format(remembered)}.` + (this.list.children.length ? '' : ' This item has not changed since then.'));
  }

  #add({ revision, reasons = [], changes = [] }) {
    if (!changes.length) return;
    const parts = changes.slice(0, 5).map((change) => h('div', {},
      h('span', { class: 'key' }, visible(change.path) || 'root'), ' ',
      'old' in change && h('del', {}, cut(change.old)), ' ', 'new' in change ? h('ins', {}, cut(change.new)) : h('em', {}, 'removed')));
    if (changes.length > parts.length) parts.push(h('div', {}, `and ${format(changes.length - parts.length)} more`));
    this.list.prepend(h('li', {}, h('b', {}, `revision ${format(revision)}`), ` ${reasons.join(', ')}`, ...parts));
    while (this.list.children.length > most) this.list.lastChild.remove();
  }
}

const cut = (value) => {
  const text = brief(value);
  return text.length > 120 ? text.slice(0, 119) + '…' : text;
};
