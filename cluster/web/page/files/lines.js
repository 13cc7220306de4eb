// Values shown as lines, of which there may be hundreds of thousands.
import { h, set } from './dom.js';
import { hasLines, pretty, visible } from './text.js';

/** blockLines is the number of lines in a block. The browser lays out only the blocks that are in sight. */
const blockLines = 200;

/** showValue shows a string of several lines as those lines, and any other value as JSON. */
export function showValue(element, value) {
  showLines(element, hasLines(value) ? visible(value.replaceAll('\r\n', '\n'), '\n\t') : pretty(value));
  set(element, 'data-kind', hasLines(value) && 'string');
}

/** showLines gives an element a text, and marks the lines that its previous text did not have. */
export function showLines(element, text) {
  set(element, 'data-kind', undefined);
  const before = element.textContent;
  if (before === text) return;
  const known = new Set(before.split('\n'));
  const isNew = (line) => before !== '' && !known.has(line);
  const lines = text.split('\n');
  // The blocks are reused, because a new one has only an estimated height, which would move what is in sight.
  let block = element.firstElementChild;
  for (let start = 0; start < lines.length; start += blockLines) {
    block ??= element.appendChild(h('div', { class: 'lines' }));
    fill(block, lines.slice(start, start + blockLines), start + blockLines < lines.length ? '\n' : '', isNew);
    block = block.nextElementSibling;
  }
  while (element.children.length > Math.ceil(lines.length / blockLines)) element.lastElementChild.remove();
}

function fill(block, lines, end, isNew) {
  const text = lines.join('\n') + end;
  if (block.textContent === text && !block.firstElementChild) return;
  block.style.setProperty('--lines', lines.length);
  if (lines.some(isNew)) block.replaceChildren(...lines.flatMap((line, i) => [isNew(line) ? h('mark', {}, line) : line, i < lines.length - 1 ? '\n' : end]));
  else block.textContent = text;
}
