// Shows the use of CPU and memory, and the traffic of routes. They are fetched only while a view draws them.

import { h } from './dom.js';
import { joined, nodeLink } from './components.js';
import { bytes, number } from './format.js';
import { plot } from './plot.js';
import { remote } from './remote.js';

// Nodes add a point to their history this often. In milliseconds.
const STEP = 30_000;
const DASH = '–';

const stats = () => remote('/api/stats');
const history = (kind, id) => remote(`/api/stats/${kind}/${id}`, STEP);
const show = (value, format) => (value === null || value === undefined ? DASH : format(value));

const RESOURCES = [
  { name: 'CPUs', key: 'cpu', format: (nano) => (nano / 1e9).toFixed(2), brief: (nano) => number(nano / 1e9), capacity: 'nano_cpus', least: 1e7 },
  { name: 'Memory', key: 'memory', format: bytes, brief: bytes, capacity: 'memory' },
];
export const USAGE = RESOURCES.map(({ name }) => name);

function amount(kind, object, { key, capacity }) {
  // The last measurement of a service outlives its tasks for a while.
  if (object.stopped && !object.running) return {};
  // The capacity of a node is known without measurements.
  return stats().data?.[kind][object.id]?.[key] ?? { limit: object[capacity] };
}

function usage(kind, object, resource) {
  const { used, reserved, limit } = amount(kind, object, resource);
  const { format, brief } = resource;
  const text = show(used, format);
  return h(`span.usage${text === DASH && !limit && !reserved ? '.unknown' : ''}`, {},
    h('span.used', {}, text),
    limit > 0 && h('span.quiet', {}, ` of ${brief(limit)}`),
    reserved > 0 && h('small.quiet', {}, h('span.narrow', {}, ', '), `${brief(reserved)} reserved`));
}

// `kind` is nodes, services or tasks.
export const usageColumns = (kind) => RESOURCES.map((resource) => ({
  name: resource.name,
  kind: 'line.amount',
  by: (row) => amount(kind, row, resource).used ?? -1,
  cell: (row) => [h('span.narrow', {}, `${resource.name} `), usage(kind, row, resource)],
}));

export const usageFacts = (kind, object) => RESOURCES.map((resource) => [resource.name, usage(kind, object, resource)]);

const latency = (us) => `${us < 100_000 ? (us / 1000).toFixed(1) : number(Math.round(us / 1000))} ms`;
const TRAFFIC = [
  { name: 'Requests', key: 'requests', format: number, counted: true },
  { name: 'Errors (5xx)', key: 'errors', format: number, counted: true },
  { name: 'Mean latency', key: 'latency_us', format: latency },
];
const traffic = (service, key) => stats().data?.routes[service]?.[key];

export const trafficColumns = TRAFFIC.map(({ name, key, format }) => {
  const value = (route) => (route.problem ? null : traffic(route.service, key));
  const cell = (text) => [h('span.narrow', {}, `${name} `), h(text === DASH ? 'span.unknown' : 'span.used', {}, text)];
  return { name, kind: 'line.amount', by: (route) => value(route) ?? -1, cell: (route) => cell(show(value(route), format)) };
});

// Names the nodes whose numbers are missing, of those whose ID passes `test`.
export function gaps(test = () => true) {
  const { data, error } = stats();
  const nodes = (data?.missing ?? []).filter(({ id }) => test(id));
  const lines = [...new Set(nodes.map(({ reason }) => reason))].map((reason) => {
    const links = nodes.filter((node) => node.reason === reason).map(({ id, name }) => nodeLink(id, name));
    return h('p', {}, `No measurements from ${links.length > 1 ? 'nodes' : 'node'} `, joined(links, 5), `: ${reason}.`);
  });
  return h('div.gaps', { 'data-key': 'gaps' }, error && h('p', {}, `${data ? 'Measurements are not up to date' : 'No measurements'}: ${error}`), lines);
}

// The first measurement comes before the first points of the history.
const blank = (isMeasured) => (isMeasured ? 'Too few measurements for a plot yet.' : 'Nothing was measured in the last hour.');

// The space of a plot is kept while it loads, so that the page does not jump.
const card = (name, value, isMeasured, { data, error }, options) => h('figure.plot', { 'data-key': name },
  h('figcaption', {}, h('span.quiet', {}, name), value),
  (data && plot({ name, step: data.step_seconds, ...options(data) })) ?? h('p.blank', {}, data ? blank(isMeasured) : error || 'Loading…'));

export const usagePlots = (kind, object) => h('div.plots', {}, RESOURCES.map((resource) => {
  const { used, reserved, limit } = amount(kind, object, resource);
  const marks = [['reserved', reserved], [kind === 'nodes' ? 'capacity' : 'limit', limit]];
  return card(resource.name, usage(kind, object, resource), Number.isFinite(used), history(kind, object.id),
    (data) => ({ points: data[resource.key], format: resource.format, latest: used, least: resource.least, marks }));
}));

export const trafficPlots = (service) => h('div.plots', {}, TRAFFIC.map(({ name, key, format, counted }) => {
  const value = h('span', {}, h('span.used', {}, show(traffic(service, key), format)), h('span.quiet', {}, ' in 5 min'));
  return card(name, value, Number.isFinite(traffic(service, key)), history('services', service), (data) => ({
    points: data.traffic.map((point) => point[key]),
    format: counted ? (count) => `${format(count)} in ${data.step_seconds} s` : format,
  }));
}));
