// The differences of a past change or of a planned revert, in words.
import { count } from './dom.js';
import { excerpt, parsePath, sharedPath, shownPath } from './text.js';
import { descendantsOf } from './values.js';

/**
 * differencesOf describes a response's differences at or below a path. Each one in listed has a path, the texts before and after,
 * which are undefined for a missing item, and the number of items that it deletes. Those that delete most come first.
 * unlisted counts the others. deleted counts the items that all of them delete, and deletion says how many and where.
 */
export function differencesOf({ changes, summaries = [], omitted = 0, omitted_deleted: hidden = 0 }, path) {
  const listed = [...changes.map(ofChange), ...summaries.map(ofSummary)].sort((a, b) => b.deleted - a.deleted);
  const deleting = listed.filter(({ deleted }) => deleted);
  const deleted = deleting.reduce((sum, difference) => sum + difference.deleted, hidden);
  const place = hidden || !deleted ? path : deleting.map((difference) => difference.path).reduce(sharedPath);
  const deletion = `${count(deleted, 'item')} ${place.length ? `at or below ${shownPath(place)}` : 'in the whole tree'}`;
  return { listed, unlisted: omitted - summaries.length, deleted, deletion };
}

function ofChange(change) {
  const [before, after] = ['old', 'new'].map((side) => (side in change ? { text: excerpt(change[side]), items: 1 + descendantsOf(change[side]) } : { items: 0 }));
  return difference(change.path, before, after);
}

function ofSummary({ path, old_items: before, new_items: after }) {
  const leaf = Math.max(before, after) > 1 ? 'a single value' : 'a large value';
  const side = (items) => ({ items, text: items > 1 ? count(items, 'item') : items ? leaf : undefined });
  return difference(path, side(before), side(after));
}

const difference = (path, before, after) =>
  ({ path: parsePath(path), before: before.text, after: after.text, deleted: Math.max(0, before.items - after.items) });

/** removalText stands in for the new value of a difference that has none. */
export const removalText = ({ deleted }) => (deleted > 1 ? `${count(deleted, 'item')} deleted` : 'removed');
