// The items in a parsed value.

/** childrenOf returns the children of a parsed value by key. Bytes and links, which have the key "_", are leaves, as are exact numbers. */
export function childrenOf(value) {
  const isObject = value !== null && Object.getPrototypeOf(value) === Object.prototype && !Object.hasOwn(value, '_');
  return new Map(isObject || Array.isArray(value) ? Object.entries(value) : []);
}

/** descendantsOf counts the items below a parsed value. */
export const descendantsOf = (value) => [...childrenOf(value).values()].reduce((sum, child) => sum + 1 + descendantsOf(child), 0);
