// Elements are made of names and text alone. Nothing here reads markup, so that
// no key and no value of the state can bring any along.

const svgNames = new Set(['svg', 'path', 'line', 'text', 'circle']);

/** h makes an element. Children are elements or texts; properties that begin with "on" are listeners. */
export function h(name, properties = {}, ...children) {
  const made = svgNames.has(name) ? document.createElementNS('http://www.w3.org/2000/svg', name) : document.createElement(name);
  for (const [key, value] of Object.entries(properties)) {
    if (key.startsWith('on')) made.addEventListener(key.slice(2), value);
    else set(made, key, value);
  }
  made.append(...children.filter((child) => child != null && child !== false));
  return made;
}

/** set gives an element an attribute; undefined, null and false take it away. */
export function set(element, name, value) {
  const text = value === true ? '' : String(value ?? false);
  if (value === undefined || value === null || value === false) element.removeAttribute(name);
  else if (element.getAttribute(name) !== text) element.setAttribute(name, text);
}

/** write sets an element's text if it is another one, and returns whether it was. */
export function write(element, text) {
  if (element.textContent === text) return false;
  element.textContent = text;
  return true;
}

/** arrange makes elements the children of parent. A moved element loses the focus and the text selection, so the others move around it. */
export function arrange(parent, elements) {
  const wanted = new Set(elements);
  for (const child of [...parent.children]) if (!wanted.has(child)) child.remove();
  const fixed = [document.activeElement, getSelection().anchorNode].map((node) => elements.find((element) => element.contains(node))).find(Boolean);
  let next = parent.firstElementChild;
  for (const element of elements) {
    if (element === next || element === fixed) next = element.nextElementSibling;
    else parent.insertBefore(element, next);
  }
}

/** flash marks what has just changed, for a moment. */
export const flash = (element) => element.animate({ backgroundColor: ['var(--flash)', 'transparent'] }, 1400);

const numbers = new Intl.NumberFormat('en');

/** count is a number with the noun that it counts. */
export const count = (n, noun) => `${numbers.format(n)} ${noun}${n === 1 ? '' : 's'}`;

/** bytes formats a size in binary units, such as "1.5 MiB". */
export function bytes(n) {
  const units = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'];
  const power = n < 1024 ? 0 : Math.floor(Math.log2(n) / 10);
  return `${numbers.format(Math.round(10 * n / 1024 ** power) / 10)} ${units[power]}`;
}

/** format is a number as people read it. */
export const format = (n) => numbers.format(n);
