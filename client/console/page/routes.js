// Shows HTTP routes and their certificates.

import { h } from './dom.js';
import { now, store } from './store.js';
import { byHealth, link, list, problemHealth, problemsOf, rank, serviceLink, serviceLinks, state, table } from './components.js';
import { problemList } from './problems.js';
import { withRemote } from './remote.js';
import { gaps, trafficColumns } from './stats.js';
import { clock, day, plural } from './format.js';

function assess({ host, services, source, expires, error }, all) {
  // One problem stands for the names of a site that share a certificate.
  const alike = all.filter((other) => other.host === host || (other.expires === expires && String(other.services) === String(services)));
  const [problem] = alike.flatMap((other) => problemsOf('certificate', other.host));
  if (expires && expires < now()) return ['bad', `expired on ${day(expires)}`];
  if (!source) return [problem ? problemHealth(problem) : 'working', error ? 'no certificate' : 'ordered'];
  return [problem ? problemHealth(problem) : 'good', `${error ? 'not renewed, ' : ''}valid until ${day(expires)}`];
}

const certificates = (listed) => listed.certificates.map((certificate) => {
  const [health, status] = assess(certificate, listed.certificates);
  return { ...certificate, key: certificate.host, name: certificate.host, health, status };
}).sort(byHealth);

function readiness({ problem, port, service }, ready, certificate) {
  if (problem) return ['bad', 'not served'];
  if (store.services.get(service)?.stopped) return ['past', 'stopped'];
  if (port === null) return ['good', 'ready'];
  if (!ready) return [store.services.get(service)?.health === 'working' ? 'working' : 'bad', 'no task ready'];
  const failing = store.problems.find(({ id, cause }) => id === service && ['requests-failing', 'route', 'service'].includes(cause));
  if (failing) return [problemHealth(failing), failing.cause === 'requests-failing' ? 'requests fail' : 'needs attention'];
  return certificate?.health === 'bad' ? ['bad', 'HTTPS fails'] : ['good', `${plural(ready, 'task')} ready`];
}

export function routeRows(listed) {
  const ready = new Map();
  for (const task of store.tasks.values()) {
    if (task.state === 'running' && task.wanted && store.nodes.get(task.node)?.state !== 'down') ready.set(task.service, (ready.get(task.service) ?? 0) + 1);
  }
  const byHost = new Map(certificates(listed).map((certificate) => [certificate.host, certificate]));
  return listed.routes.map((route, index) => {
    const [certificate] = route.https_names.map((name) => byHost.get(name)).filter(Boolean).sort(byHealth);
    const [health, status] = readiness(route, ready.get(route.service), certificate);
    return { ...route, key: index, name: route.address.replace(/^\w+:\/\//, ''), health, status, certificate };
  }).sort(byHealth);
}

// Only a plain host name and path make a link, not a pattern.
const address = (text) => (/^https?:\/\/[\w.-]+(\/[\w./~-]*)?$/.test(text) ? h('a', { href: text, target: '_blank', rel: 'noopener noreferrer' }, text) : text || 'invalid label');

// Several hosts are written as https://{a,b}/path.
function addresses(text) {
  const [, scheme, hosts, path] = /^(https?:\/\/)\{([\w.*,-]+)\}(.*)$/.exec(text) ?? [];
  return hosts ? hosts.split(',').map((host) => h('div', {}, address(scheme + host + path))) : address(text);
}

const serviceName = (route) => store.services.get(route.service)?.name ?? '';

const columns = [
  { name: 'Route', kind: 'main', by: 'name', cell: (route) => addresses(route.address) },
  { name: 'State', kind: 'status', by: rank, cell: (route) => state(route.health, route.status) },
  { name: 'Service', kind: 'line', by: serviceName, cell: (route) => h('span.whole', {}, serviceLink(route.service), route.port && h('span.quiet', {}, `:${route.port}`)) },
  { name: 'Certificate', kind: 'line', by: (route) => route.certificate?.expires ?? Infinity, cell: ({ certificate }) => certificate && state(certificate.health, certificate.status) },
  { name: 'Statistics', kind: 'line', cell: (route) => !route.problem && link('routes', route.service, 'Response times') },
  { name: 'Details', kind: 'note', cell: (route) => route.problem || route.details },
];

const certificateColumns = [
  { name: 'Host', kind: 'main', by: 'host', cell: (row) => row.host },
  { name: 'State', kind: 'line', by: 'expires', cell: (row) => state(row.health, row.status) },
  { name: 'Source', kind: 'wide', by: 'source', cell: ({ source }) => (source === 'auto' ? 'automatic' : source && `secret ${source}`) },
  { name: 'Services', kind: 'wide', cell: (row) => serviceLinks(row.services) },
  { name: 'Message', kind: 'note', cell: (row) => row.error && `${row.error}${row.next_attempt ? `; next attempt at ${clock(row.next_attempt)}` : ''}` },
];

const EMPTY = 'There are no routes. The label weft.http.host gives a service one.';

export const routeTable = (label, listed, test = () => true) => table({ label, columns, rows: routeRows(listed).filter(test), empty: 'No routes.' });

export const routes = () => ({
  title: 'Routes',
  content: withRemote('/api/routes', (listed) => [
    problemList(store.problems.filter(({ cause }) => ['requests-failing', 'route', 'router', 'certificate'].includes(cause)), true),
    listed.routes.length > 0 && [gaps(), h('p.gaps', {}, 'Requests, errors and latency are those of the last five minutes, for all routes of a service together.')],
    list({ label: 'All routes', columns: [...columns.slice(0, -1), ...trafficColumns, columns.at(-1)], without: ['Certificate'], rows: routeRows(listed), empty: EMPTY, filter: 'Filter by host, path or service', text: (route) => [route.address, serviceName(route), route.status] }),
    listed.certificates.length > 0 && [h('h2', {}, 'Certificates'),
      list({ label: 'Certificates', columns: certificateColumns, rows: certificates(listed), filter: 'Filter certificates', text: (row) => [row.host, row.services, row.status] })],
  ]),
});
