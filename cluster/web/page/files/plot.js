// Small plots of the last two minutes.
import { h, set, write } from './dom.js';

const [width, height, seconds] = [240, 64, 120];
const tick = new Intl.NumberFormat('en', { notation: 'compact' });

/** plotted is the number of milliseconds that a plot covers. */
export const plotted = seconds * 1000;

/** Plot draws a line for each name, and says in words what the greatest is now. */
export class Plot {
  #points = [];
  #lines = new Map();

  /** unit labels the vertical axis, and words formats the current value. */
  constructor(title, unit, words) {
    this.words = words;
    this.now = h('strong', {}, '–');
    // The labels are HTML, because the SVG is stretched to fit and would distort text.
    this.ticks = [h('span'), h('span'), h('span')];
    this.svg = h('svg', { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': title },
      ...[0, 0.5, 1].flatMap((share) => [
        h('line', { class: share === 1 && 'axis', x1: 0, x2: width, y1: share * height, y2: share * height }),
        h('line', { class: share === 0 && 'axis', x1: share * width, x2: share * width, y1: 0, y2: height }),
      ]));
    const labels = (name, ...children) => h('div', { class: name, 'aria-hidden': 'true' }, ...children);
    this.element = h('figure', { class: 'panel plot' }, h('figcaption', {}, h('span', {}, title), this.now),
      labels('unit', unit), labels('y', ...this.ticks), this.svg,
      labels('x', ...[`−${seconds} s`, `−${seconds / 2} s`, 'now'].map((text) => h('span', {}, text))));
    this.#draw(0);
  }

  /** add takes one value for each name; undefined leaves a gap. */
  add(at, values) {
    this.show([...this.#points.filter((point) => point.at >= at - plotted), { at, values }]);
  }

  /** show replaces all points. Each is {at, values}, and the last is the present. */
  show(points) {
    this.#points = points;
    const { at, values } = points.at(-1);
    const known = Object.values(values).filter((value) => value !== undefined);
    const text = known.length ? this.words(round(Math.max(...known))) : '–';
    write(this.now, text);
    set(this.svg, 'aria-label', `${this.element.querySelector('span').textContent}: ${text} now`);
    this.#draw(at);
  }

  /** clear removes all points. */
  clear() {
    for (const line of this.#lines.values()) line.remove();
    this.#lines.clear();
    this.show([{ at: 0, values: {} }]);
  }

  #draw(now) {
    const most = scale(this.#points);
    [most, most / 2, 0].forEach((value, i) => write(this.ticks[i], tick.format(value)));
    for (const name of new Set(this.#points.flatMap((point) => Object.keys(point.values)))) {
      if (!this.#lines.has(name)) {
        this.#lines.set(name, h('path', { class: `line ${name}`, 'vector-effect': 'non-scaling-stroke' }));
        this.svg.append(this.#lines.get(name));
      }
      set(this.#lines.get(name), 'd', trace(this.#points, name, now, most));
    }
  }
}

/** sparkline draws the line "line0" of points into parent, without axes. */
export function sparkline(parent, title, points) {
  const svg = parent.firstChild ?? parent.appendChild(h('svg', { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: 'none', role: 'img' },
    h('path', { class: 'line line0', 'vector-effect': 'non-scaling-stroke' })));
  const most = scale(points);
  set(svg, 'aria-label', `${title}, on a scale from 0 to ${tick.format(most)}`);
  set(svg.firstChild, 'd', trace(points, 'line0', points.at(-1).at, most));
}

/** scale returns the top of the vertical axis. */
const scale = (points) => ceiling(Math.max(2, ...points.flatMap((point) => Object.values(point.values)).filter((value) => value !== undefined)));

/** trace returns the SVG path data of one line. */
function trace(points, name, now, most) {
  return points.map(({ at, values }, i) => {
    if (values[name] === undefined) return '';
    const position = `${(width * (1 - (now - at) / plotted)).toFixed(1)} ${(height * (1 - values[name] / most)).toFixed(1)}`;
    return points[i - 1]?.values[name] === undefined ? `M${position}h0` : `L${position}`; // a lone value is a dot
  }).join('');
}

const round = (value) => (value < 10 ? Math.round(value * 10) / 10 : Math.round(value));

/** ceiling rounds up to 2, 4, 6, 10, 20, 40 and so on, so that the middle tick is a whole number. */
function ceiling(value) {
  const ten = 10 ** Math.floor(Math.log10(value));
  return ten * [1, 2, 4, 6, 10].find((step) => step * ten >= value);
}
