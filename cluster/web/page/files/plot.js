// Small plots of the last two minutes.
import { format, h, set, write } from './dom.js';

const [width, height, seconds] = [240, 64, 120];

/** Plot draws a line for each name, and says in words what the greatest is now. */
export class Plot {
  #points = [];
  #lines = new Map();

  constructor(title, words) {
    this.words = words;
    this.now = h('strong');
    this.top = h('text', { x: width - 2, y: 10, 'text-anchor': 'end' });
    this.svg = h('svg', { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': title },
      h('line', { x1: 0, x2: width, y1: height - 1, y2: height - 1 }));
    this.element = h('figure', { class: 'panel plot' }, h('figcaption', {}, h('span', {}, title), this.now), this.svg, this.scale = h('small'));
  }

  /** add takes one value for each name; undefined leaves a gap. */
  add(at, values) {
    this.#points.push({ at, values });
    while (this.#points[0].at < at - seconds * 1000) this.#points.shift();
    const known = Object.values(values).filter((value) => value !== undefined);
    const text = known.length ? this.words(round(Math.max(...known))) : '–';
    write(this.now, text);
    set(this.svg, 'aria-label', `${this.element.querySelector('span').textContent}: ${text} now`);
    this.#draw(at);
  }

  #draw(now) {
    const all = this.#points.flatMap((point) => Object.values(point.values)).filter((value) => value !== undefined);
    const most = ceiling(Math.max(1, ...all));
    write(this.scale, `0–${format(most)} · last 2 min`);
    for (const name of new Set(this.#points.flatMap((point) => Object.keys(point.values)))) {
      if (!this.#lines.has(name)) {
        this.#lines.set(name, h('path', { class: `line ${name}`, 'vector-effect': 'non-scaling-stroke' }));
        this.svg.append(this.#lines.get(name));
      }
      let pen = 'M';
      const steps = this.#points.map(({ at, values }) => {
        if (values[name] === undefined) {
          pen = 'M';
          return '';
        }
        const x = width * (1 - (now - at) / (seconds * 1000));
        const y = height - 2 - (height - 6) * values[name] / most;
        const step = `${pen}${x.toFixed(1)} ${y.toFixed(1)}${pen === 'M' ? 'h0' : ''}`; // a lone value is a dot
        pen = 'L';
        return step;
      });
      set(this.#lines.get(name), 'd', steps.join(''));
    }
  }
}

const round = (value) => (value < 10 ? Math.round(value * 10) / 10 : Math.round(value));

/** ceiling is the next of 1, 2, 5, 10, 20, 50 and so on. */
function ceiling(value) {
  const ten = 10 ** Math.floor(Math.log10(value));
  return ten * [1, 2, 5, 10].find((step) => step * ten >= value);
}
