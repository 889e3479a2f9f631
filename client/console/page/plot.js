// Draws a number over time, with its scale, its limits and the releases.

import { h, svg } from './dom.js';
import { refresh } from './components.js';
import { clock, timeTicks } from './format.js';

// A limit that is this many times the peak is left out, because it would flatten the curve.
const FAR = 4;
// Where the pointer is, as a share of the width. All plots show their value at that time.
let pointed = null;

function point(event) {
  const { left, width } = event.currentTarget.getBoundingClientRect();
  pointed = event.type === 'pointerleave' ? null : (event.clientX - left) / width;
  refresh();
}

// The top of a scale, whose half is a round number too.
function ceiling(value, binary) {
  const unit = binary ? 1024 ** Math.floor(Math.log2(value) / 10) : 1;
  const power = unit * 10 ** Math.floor(Math.log10(value / unit));
  return power * [1, 2, 4, 6, 8, 10].find((factor) => factor * power >= value);
}

// `points` are `step` milliseconds apart, up to `end`; null is a gap. The plot spans `length` milliseconds.
// `marks` are horizontal lines, as [name, value]. The scale reaches at least `least`, so that noise does not fill it.
export function plot({ name, points: all, step, end, length, format, unit = '', binary, least = 2, marks = [], releases }) {
  const points = all.slice(-Math.floor(length / step) - 1);
  if (points.every((value) => value === null)) return null;
  const peak = Math.max(...points);
  const near = marks.filter(([, value]) => value > 0 && value <= FAR * peak);
  const top = ceiling(Math.max(peak, least, ...near.map(([, value]) => value)), binary);
  const timeOf = (index) => end - (points.length - 1 - index) * step;
  const x = (at) => Math.min(100, 100 - 100 * (end - at) / length).toFixed(2);
  const y = (value) => (100 - 100 * value / top).toFixed(1);
  const runs = [[]];
  points.forEach((value, index) => (value === null ? runs.push([]) : runs.at(-1).push([x(timeOf(index)), y(value)])));
  // "h0" makes a dot of a single point.
  const path = (close) => runs.filter((run) => run.length).map((run) => `M${run.join('L')}${close(run)}`).join('');
  const across = (kind, value) => svg('line', { class: kind, x2: '100%', y1: `${y(value)}%`, y2: `${y(value)}%` });
  const upright = (kind, at) => svg('line', { class: kind, x1: `${x(at)}%`, x2: `${x(at)}%`, y2: '100%' });
  const marked = releases.filter(({ at }) => at > end - length);
  const index = pointed === null ? -1 : Math.round(points.length - 1 - (1 - pointed) * length / step);
  const isPointed = Number.isFinite(points[index]);
  return [
    h('div.canvas', { onpointermove: point, onpointerleave: point }, svg('svg', { role: 'img', 'aria-label': `${name}, at most ${format(peak)}${unit}` },
      [0, top / 2, top].map((value) => [across('grid', value), svg('text', { class: 'scale', x: -8, y: `${y(value)}%`, dy: 4 }, value ? format(value) : '0')]),
      timeTicks(end - length, end).map(({ at, text }) => svg('text', { class: 'when', x: `${x(at)}%`, y: '100%', dy: 17 }, text)),
      svg('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none' },
        svg('path', { class: 'area', d: path((run) => `V100H${run[0][0]}Z`) }), svg('path', { class: 'curve', d: path(() => 'h0') })),
      near.map(([kind, value]) => across(kind, value)),
      marked.map(({ at, number, title }, place) => svg('g', {}, svg('title', {}, `${clock(at)} ${title}`), upright('release', at),
        // Of releases in quick succession, only the last has room for its number.
        number > 0 && !(marked[place - 1]?.at - at < length / 14) && svg('text', { class: 'release', x: `${x(at)}%`, y: -5 }, `#${number}`))),
      isPointed && upright('pointer', timeOf(index)))),
    h('p.axis', {}, h('span', {}, isPointed ? `${clock(timeOf(index))}: ${format(points[index])}` : `peak ${format(peak)}`, unit),
      near.map(([kind]) => h(`span.${kind}`, {}, kind)), marked.length > 0 && h('span.release', {}, 'release')),
  ];
}
