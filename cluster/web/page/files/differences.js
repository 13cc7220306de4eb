// The differences of a past change or of a planned revert, in words.
import { count, format } from './dom.js';
import { brief, excerpt, parsePath, sharedPath, shownPath } from './text.js';
import { childrenOf, descendantsOf } from './values.js';

/**
 * differencesOf describes a response's differences at or below a path. Each one in listed has a path, the texts before and after,
 * which are undefined for a missing item, and the number of items that it deletes. Those that delete most come first.
 * unlisted counts the others. deleted counts the items that all of them delete, and deletion says how many and where.
 */
export function differencesOf({ changes, summaries = [], omitted = 0, omitted_deleted: hidden = 0, omitted_entries: hiddenEntries = 0 }, path) {
  const listed = [...changes.map(ofChange), ...summaries.map(ofSummary)].sort((a, b) => b.deleted - a.deleted);
  const deleting = listed.filter(({ deleted }) => deleted);
  const deleted = deleting.reduce((sum, difference) => sum + difference.deleted, hidden);
  const place = hidden || !deleted ? path : deleting.map((difference) => difference.path).reduce(sharedPath);
  const extent = deleting.length === 1 && !hidden
    ? deleting[0].extent
    : extentText(deleting.reduce((sum, difference) => sum + difference.entries, hiddenEntries), deleted);
  const deletion = `${extent} ${place.length ? `at or below ${shownPath(place)}` : 'in the whole tree'}`;
  return { listed, unlisted: omitted - summaries.length, deleted, deletion };
}

/** extentText counts items. If they are records, such as 300 users of 4 items each, it counts those too. own is 1 if their parent is among the items. */
function extentText(entries, items, own = 0) {
  if (!entries || entries + own >= items) return count(items, 'item');
  return `${format(entries)} ${entries === 1 ? 'entry' : 'entries'} (${count(items, 'item')})`;
}

function ofChange(change) {
  const skipped = equalStart(change.old, change.new);
  const text = (value) => (skipped ? `[…,${excerpt(value.slice(skipped)).slice(1)}` : excerpt(value));
  const side = (value) => (value === undefined ? { items: 0, children: 0 } : { text: text(value), items: 1 + descendantsOf(value), children: childrenOf(value).size });
  return difference(change.path, side(change.old), side(change.new));
}

/** equalStart returns the number of equal elements at the start of two arrays, if excerpts of the arrays would be cut short, and otherwise 0. */
function equalStart(before, after) {
  const arrays = [before, after];
  if (!arrays.every(Array.isArray) || arrays.every((array) => excerpt(array) === brief(array))) return 0;
  return Math.max(0, before.findIndex((element, i) => i >= after.length || brief(element) !== brief(after[i])));
}

function ofSummary({ path, old_items: before, new_items: after, old_children: childrenBefore = 0, new_children: childrenAfter = 0 }) {
  const leaf = Math.max(before, after) > 1 ? 'a single value' : 'a large value';
  const side = (items, children) => ({ items, children, text: items > 1 ? extentText(children, items, 1) : items ? leaf : undefined });
  return difference(path, side(before, childrenBefore), side(after, childrenAfter));
}

function difference(path, before, after) {
  const deleted = Math.max(0, before.items - after.items);
  const lostChildren = Math.max(0, before.children - after.children);
  return {
    path: parsePath(path), before: before.text, after: after.text, deleted,
    entries: after.items ? Math.min(deleted, Math.max(1, lostChildren)) : 1, // as the node counts omitted_entries
    extent: extentText(lostChildren, deleted, after.items ? 0 : 1),
  };
}

/** removalText stands in for the new value of a difference that has none. */
export const removalText = ({ deleted, extent }) => (deleted > 1 ? `${extent} deleted` : 'removed');
