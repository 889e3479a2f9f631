// Shows the use of CPU, memory and disks, and the traffic of routes. They are fetched only while a view draws them.

import { h } from './dom.js';
import { choice, chosen, joined, nodeLink } from './components.js';
import { bytes, duration, number } from './format.js';
import { plot } from './plot.js';
import { remote } from './remote.js';
import { now } from './store.js';
import { entries } from './timeline.js';

// Nodes add a point to their history this often. In milliseconds.
const STEP = 30_000;
const DASH = '–';

const stats = () => remote('/api/stats');
const RANGE = 'Period of the plots';
/** @type {[number, string][]} */
const RANGES = [[3_600, 'Hour'], [86_400, 'Day'], [604_800, 'Week']];
export const seconds = () => chosen(RANGE, RANGES);
export const rangeChoice = () => choice(RANGE, RANGES);
const history = (kind, id) => remote(`/api/stats/${kind}/${id}?seconds=${seconds()}`, STEP);
const show = (value, format) => (value === null || value === undefined ? DASH : format(value));

const cores = (nano) => (nano > 0 && nano < 1e7 ? '<0.01' : String(Number((nano / 1e9).toFixed(2))));
// Services and tasks mostly use a small part of a CPU. As in `docker stats`, 100% is one CPU.
const cpuPercent = (nano) => (nano > 0 && nano < 1e5 ? '<0.01%' : `${Number((nano / 1e7).toFixed(nano < 1e7 ? 2 : nano < 1e8 ? 1 : 0))}%`);
const RESOURCES = [
  { name: 'CPUs', key: 'cpu', format: cores, capacity: 'nano_cpus', least: 2e7 },
  { name: 'Memory', key: 'memory', format: bytes, capacity: 'memory', binary: true },
  { name: 'Disk', key: 'disk', format: bytes, binary: true },
];
const [CPU, MEMORY] = RESOURCES;
const resources = (kind) => (kind === 'nodes' ? RESOURCES : [{ ...CPU, format: cpuPercent }, MEMORY]);
export const USAGE = RESOURCES.map(({ name }) => name);

function amount(kind, object, { key, capacity }) {
  // The last measurement of a service outlives its tasks for a while.
  if (object.stopped && !object.running) return {};
  // The capacity of a node is known without measurements.
  return stats().data?.[kind][object.id]?.[key] ?? { limit: object[capacity] };
}

const bar = (name, used, limit) => Number.isFinite(used) && limit > 0
  && h(`progress.use${used > 0.85 * limit ? '.high' : ''}`, { value: used, max: limit, 'aria-label': `Use of ${name}` });
const percent = (used, limit) => (Number.isFinite(used) && limit > 0 ? `${Math.round(100 * used / limit)}%` : DASH);

function usage(kind, object, resource) {
  const { used, reserved, limit } = amount(kind, object, resource);
  const { name, format } = resource;
  const text = show(used, format);
  return h(`span.usage${text === DASH && !limit && !reserved ? '.unknown' : ''}`, {},
    h('span.used', {}, text),
    limit > 0 && h('span.quiet', {}, ` of ${format(limit)}`),
    bar(name, used, limit),
    reserved > 0 && h('small.quiet', {}, ` ${format(reserved)} reserved`));
}

// The sums of the nodes that are measured. Of disks the fullest, since no other helps it.
export const clusterUsage = () => RESOURCES.map(({ name, key, format }) => {
  let all = Object.values(stats().data?.nodes ?? {}).map((node) => node[key]).filter((one) => Number.isFinite(one?.used));
  if (key === 'disk') all = all.sort((a, b) => b.used / b.limit - a.used / a.limit).slice(0, 1);
  const [used, limit] = ['used', 'limit'].map((field) => all.reduce((sum, one) => sum + one[field], 0));
  return [key === 'disk' ? 'Fullest disk' : name, percent(used, limit), limit ? `${format(used)} of ${format(limit)}` : 'not measured', bar(name, used, limit)];
});

export const shareColumns = RESOURCES.map((resource) => ({
  name: resource.name,
  kind: 'share',
  cell: (node) => {
    const { used, limit } = amount('nodes', node, resource);
    return [h('span.narrow', {}, `${resource.name} `), percent(used, limit), bar(resource.name, used, limit)];
  },
}));

// `kind` is nodes, services or tasks.
export const usageColumns = (kind) => resources(kind).map((resource) => ({
  name: resource.name,
  kind: 'line.amount',
  by: (row) => amount(kind, row, resource).used ?? -1,
  cell: (row) => [h('span.narrow', {}, `${resource.name} `), usage(kind, row, resource)],
}));

export const usageFacts = (kind, object) => resources(kind).map((resource) => [resource.name, usage(kind, object, resource)]);

export const latency = (us) => `${us < 100_000 ? (us / 1000).toFixed(1) : number(Math.round(us / 1000))} ms`;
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
    return h('p', {}, `Cannot read the measurements of ${links.length > 1 ? 'nodes' : 'node'} `, joined(links, 5), `: ${reason}.`);
  });
  return h('div.gaps', { 'data-key': 'gaps' }, error && h('p', {}, `${data ? 'Measurements are not up to date' : 'No measurements'}: ${error}`), lines);
}

// Each node stores its own measurements, so those of a node that does not answer exist, but cannot be read.
function whyBlank(kind, object) {
  const silent = stats().data?.missing ?? [];
  if (kind === 'nodes' && silent.some(({ id }) => id === object.id)) return 'Its measurements are stored on it, and are shown when it answers again.';
  return kind !== 'nodes' && silent.length ? 'The nodes that answer have no measurements for this period.' : 'No measurements for this period yet.';
}

// The space of a plot is kept while it loads, so that the page does not jump.
function card(name, value, kind, object, options) {
  const { data, error } = history(kind, object.id);
  const releases = (entries(kind === 'nodes' ? '' : object.id) ?? []).filter((entry) => entry.what === 'release');
  const drawn = data && plot({ name, step: 1000 * data.step_seconds, end: data.end || now(), length: 1000 * seconds(), releases, ...options(data) });
  return h('figure.plot', { 'data-key': name }, h('figcaption', {}, h('span.quiet', {}, name), value),
    drawn ?? h('p.blank', {}, data ? whyBlank(kind, object) : error || 'Loading…'));
}

export const usagePlots = (kind, object) => h('div.plots', {}, resources(kind).map((resource) => {
  const { reserved, limit } = amount(kind, object, resource);
  const marks = [['reserved', reserved], [kind === 'nodes' ? 'capacity' : 'limit', limit]];
  return card(resource.name, usage(kind, object, resource), kind, object, (data) => ({ ...resource, points: data[resource.key], marks }));
}));

export const trafficPlots = (service) => h('div.plots', {}, TRAFFIC.map(({ name, key, format, counted }) => {
  const value = h('span', {}, h('span.used', {}, show(traffic(service.id, key), format)), h('span.quiet', {}, ' in 5 min'));
  return card(name, value, 'services', service, (data) => ({ points: data.traffic.map((point) => point[key]), format, unit: counted ? ` in ${duration(1000 * data.step_seconds)}` : '' }));
}));
