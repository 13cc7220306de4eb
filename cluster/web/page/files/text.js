// Values, keys and paths as texts.

// What a reader would not see, or would see in the wrong place.
const hidden = /[\p{C}\p{Zl}\p{Zp}]/gu;

/** visible writes characters that nobody sees as JSON escapes them, except those in keep. */
export const visible = (text, keep = '') => text.replace(hidden, (c) => (keep.includes(c) ? c : escaped(c)));

const escaped = (c) => Array.from({ length: c.length }, (_, i) => '\\u' + c.charCodeAt(i).toString(16).padStart(4, '0')).join('');

/** Exact is a number that JavaScript would write in another way, or not exactly. */
class Exact {
  constructor(source) { this.source = source; }
  toJSON() { return JSON.rawJSON ? JSON.rawJSON(this.source) : Number(this.source); }
}

/** parse reads JSON without losing a digit, where the browser allows that. */
export const parse = (text) => JSON.parse(text, (_, value, context) =>
  typeof value === 'number' && context?.source && String(value) !== context.source ? new Exact(context.source) : value);

/** pretty is a value as JSON, a line for each leaf. */
export const pretty = (value) => visible(JSON.stringify(value, null, 2), '\n');

/** hasLines reports whether a value is a string of several lines. */
export const hasLines = (value) => typeof value === 'string' && value.includes('\n');

/** brief is a value on one line. */
export const brief = (value) => visible(JSON.stringify(value));

/** shorten cuts a text to 120 characters. */
export const shorten = (text) => (text.length > 120 ? text.slice(0, 119).replace(/\p{Cs}$/u, '') + '…' : text);

/** firstLine is the first line of a text that is not blank, shortened. */
export const firstLine = (text) => shorten(text.trimStart().split(/\r?\n/, 1)[0]);

/** excerpt is the beginning of a value on one line. */
export const excerpt = (value) => shorten(brief(value));

const times = new Intl.DateTimeFormat([], { dateStyle: 'medium', timeStyle: 'long' });

/** localTime formats an RFC 3339 time, if there is one, in the browser's time zone, and names that zone. */
export const localTime = (text) => text && times.format(new Date(text));

/** summaryOf is the node's summary of a recipe, with a schedule's time in the same zone as all other times. */
export const summaryOf = ({ state, schedule }) => (schedule ? state?.replace(/\d{4}-\d\d-\d\dT[\d:]{8}Z/, localTime) : state);

// As tree.ParsePath has it: what is ambiguous stands in quotes.
const bare = /^[^\u0000- \u007f."\\*?[\]{}(),]+$/;

/** keyText is a key as it stands in the text of a path. */
export const keyText = (key) => (bare.test(key) ? key : JSON.stringify(key));

/** pathText is the text of a path, which is an array of keys. */
export const pathText = (path) => path.map(keyText).join('.');

/** sharedPath is the longest path that is at or above both a and b. */
export function sharedPath(a, b) {
  const end = a.findIndex((key, i) => key !== b[i]);
  return end < 0 ? a : a.slice(0, end);
}

/** isWithin reports whether a path is at or below another. */
export const isWithin = (path, ancestor) => ancestor.every((key, i) => key === path[i]);

/** shownKey is a key as the CLI accepts it when pasted. An escape is valid only inside quotes. */
export function shownKey(key) {
  const text = visible(keyText(key)).replace(/(?! )\p{Zs}|(?<= ) /gu, escaped); // browsers copy these as one plain space
  return /^-|^[^"]*\\/.test(text) ? `"${text}"` : text;
}

/** shownPath is a path as the CLI accepts it when pasted. */
export const shownPath = (path) => path.map(shownKey).join('.') || '.';

/** shownPathText is like shownPath for a dotted path, which may be malformed. */
export function shownPathText(text) {
  const path = parsePath(text);
  return path ? shownPath(path) : visible(text);
}

/** parsePath is the inverse of pathText, and undefined for what is no path. */
export function parsePath(text) {
  const path = [];
  if (text === '.') return path;
  const next = /("(?:[^"\\]|\\.)*"|[^."]+)(\.|$)/y;
  while (next.lastIndex < text.length) {
    const found = next.exec(text);
    if (!found) return undefined;
    try {
      path.push(found[1][0] === '"' ? JSON.parse(found[1]) : found[1]);
    } catch {
      return undefined;
    }
    if (found[2] && next.lastIndex === text.length) return undefined;
  }
  return path;
}
