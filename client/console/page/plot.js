// Draws the last hour of a number as a small plot.

import { h } from './dom.js';

// The plot's own coordinates are seconds and percent. CSS stretches them.
const HOUR = 3_600;
const HEIGHT = 100;
// A limit that is this many times the peak is left out, because it would flatten the curve.
const FAR = 4;

function svg(tag, attributes, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}

// `points` are `step` seconds apart and end now; null is a gap. `marks` are horizontal lines, as [name, value].
// `latest` is newer than the points, and counts for the peak.
// The scale reaches at least `least`, so that noise which rounds to zero does not fill the plot.
export function plot({ name, points, step, format, latest, least = 0, marks = [] }) {
  if (points.length < 2 || points.every((value) => value === null)) return null;
  const peak = Math.max(...points, latest ?? 0);
  const near = marks.filter(([, value]) => value > 0 && value <= FAR * peak);
  const top = 1.08 * Math.max(peak, least, ...near.map(([, value]) => value)) || 1;
  const x = (index) => Math.max(0, HOUR - (points.length - 1 - index) * step);
  const y = (value) => (HEIGHT * (1 - value / top)).toFixed(1);
  const runs = [[]];
  points.forEach((value, index) => (value === null ? runs.push([]) : runs.at(-1).push([x(index), y(value)])));
  // "h0" makes a dot of a single point.
  const path = (end) => runs.filter((run) => run.length).map((run) => `M${run.join('L')}${end(run)}`).join('');
  return [
    svg('svg', { viewBox: `0 0 ${HOUR} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': `${name} in the last hour, at most ${format(peak)}` },
      svg('path', { class: 'area', d: path((run) => `V${HEIGHT}H${run[0][0]}Z`) }),
      ...near.map(([kind, value]) => svg('path', { class: kind, d: `M0,${y(value)}H${HOUR}` })),
      svg('path', { class: 'curve', d: path(() => 'h0') })),
    h('p.axis', {}, h('span', {}, '1 h ago'), h('span', {}, `peak ${format(peak)}`, near.map(([kind]) => h(`span.${kind}`, {}, kind))), h('span', {}, 'now')),
  ];
}
