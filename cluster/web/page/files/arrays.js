// Items inside arrays. An index names another element after an insertion or a removal, so the past of one index means nothing.
import { get } from './api.js';
import { root } from './live.js';
import { pathText } from './text.js';

/** isIndex reports whether a key can be that of an array's element. */
export const isIndex = (key) => /^(0|[1-9]\d*)$/.test(key);

/**
 * wholeOf returns the path of the outermost array that contains an item, or the item's own path if the user may read no such array.
 * If rev is given, an ancestor that is missing counts as what it was at that revision.
 */
export async function wholeOf(path, rev) {
  for (let length = Math.max(1, root.length); length < path.length; length++) {
    const parent = path.slice(0, length);
    if (isIndex(path[length]) && await kindOf(parent, rev) === 'array') return parent;
  }
  return path;
}

async function kindOf(path, rev) {
  const parameters = { path: pathText(path), limit: 0 };
  try {
    const { item } = await get('v1/children', parameters);
    if (item || rev === undefined) return item?.kind;
    return (await get('v1/children', { ...parameters, rev, timeout: '1m' }, AbortSignal.timeout(65_000))).item?.kind;
  } catch (error) {
    if (error.code !== 'forbidden') throw error;
    return undefined;
  }
}
