// Draws networks as lines through the nodes, with the tasks that are on them.

import { h } from './dom.js';
import { find, request, mayChange, store } from './store.js';
import { byName, facts, missing, paged, refresh, serviceLink, stackLink, state, table } from './components.js';
import { remote } from './remote.js';
import { routeTable } from './routes.js';
import { USAGE } from './stats.js';
import { taskTable } from './tasks.js';

// Columns of the picture at first, and the most names that a field suggests.
const NODES = 50;
const SUGGESTIONS = 1_000;
const RANK = { bad: 0, working: 1, good: 2 };
const worst = (tasks) => tasks.map((task) => task.health).sort((a, b) => RANK[a] - RANK[b])[0];

// Tasks of these networks, by node and service.
function members(ids) {
  const found = new Map();
  for (const task of store.tasks.values()) {
    if (task.health === 'past' || !task.node) continue;
    for (const { network } of task.addresses) {
      if (!ids.has(network)) continue;
      const nodes = found.get(network) ?? found.set(network, new Map()).get(network);
      const services = nodes.get(task.node) ?? nodes.set(task.node, new Map()).get(task.node);
      const tasks = services.get(task.service) ?? services.set(task.service, []).get(task.service);
      tasks.push(task);
    }
  }
  return found;
}

function stop(service, tasks) {
  const name = store.services.get(service)?.name ?? tasks[0].name;
  return h(`a.stop.${worst(tasks)}`, { href: `#/services/${service}`, title: name },
    h('span.name', {}, name), tasks.length > 1 && h('span.quiet', {}, ` ×${tasks.length}`),
    worst(tasks) === 'bad' && h('span.hidden', {}, ', needs attention'));
}

function row(network, nodes, on) {
  const places = nodes.map((node) => on.get(node.id));
  const first = places.findIndex(Boolean);
  const last = places.findLastIndex(Boolean);
  const cells = nodes.map((node, index) => {
    const services = [...(places[index] ?? [])];
    const broken = services.length > 0 && node.state === 'down';
    const through = first < last && index >= first && index <= last;
    const classes = ['way', through && 'line', index === first && 'first', index === last && 'last', broken && 'broken', !services.length && 'none'];
    return h(`td.${classes.filter(Boolean).join('.')}`, { role: 'cell', 'data-node': node.name },
      services.map(([service, tasks]) => stop(service, tasks)), broken && h('span.state.bad', {}, 'cut off'));
  });
  return h(`tr.${network.encrypted ? 'encrypted' : 'clear'}`, { role: 'row', 'data-key': network.id },
    h('th', { role: 'rowheader', scope: 'row' }, h('a', { href: `#/networks/${network.id}` }, network.name),
      h('span.quiet', {}, network.encrypted ? 'encrypted' : 'clear text', network.internal && ', internal')), cells);
}

function picture(all, label) {
  const [rows, moreRows] = paged(`Networks of ${label}`, all.length);
  const networks = all.slice(0, rows);
  const on = members(new Set(networks.map(({ id }) => id)));
  const used = new Set([...on.values()].flatMap((nodes) => [...nodes.keys()]));
  const [columns, moreColumns] = paged(`Nodes of ${label}`, used.size, NODES, ' nodes');
  const nodes = [...store.nodes.values()].filter((node) => used.has(node.id)).sort(byName).slice(0, columns);
  return [h('div.picture', { tabindex: 0, role: 'region', 'aria-label': 'Networks and nodes' },
    h('table', { role: 'table', 'aria-label': 'Tasks on each network, by node' },
      h('thead', { role: 'rowgroup' }, h('tr', { role: 'row' }, h('th', { role: 'columnheader', scope: 'col' }, 'Network'),
        nodes.map((node) => h('th', { role: 'columnheader', scope: 'col' }, h('a', { href: `#/nodes/${node.id}` }, node.name), node.state !== 'ready' && state(node.health, node.state))))),
      h('tbody', { role: 'rowgroup' }, networks.map((network) => row(network, nodes, on.get(network.id) ?? new Map()))))), moreRows, moreColumns];
}

const outside = () => [...store.services.values()]
  .flatMap((service) => service.ports.map((port) => ({ key: service.id + port, port, service })))
  .sort((a, b) => byName({ name: a.port }, { name: b.port }));

const portColumns = [
  { name: 'Port', kind: 'main', by: 'port', cell: ({ port }) => h('code', {}, port) },
  { name: 'State', kind: 'status', cell: ({ service }) => state(service.health, service.running ? `${service.running} running` : 'no running tasks') },
  { name: 'Service', by: ({ service }) => service.name, cell: ({ service }) => serviceLink(service.id) },
];

// The most recent connection check.
let checked = null;

async function check(event) {
  event.preventDefault();
  const form = new FormData(event.target);
  const way = { task: form.get('task'), name: form.get('name'), port: Number(form.get('port') || 0) };
  checked = { busy: true, way };
  refresh();
  try {
    checked = { way, response: await request('/api/explain', way) };
  } catch (error) {
    checked = { way, error: error.message };
  }
  refresh();
}

const backends = [
  { name: 'Task', kind: 'main', cell: (backend) => backend.task || backend.addr },
  // Ready means that it is sent connections, not that this one would succeed.
  { name: 'State', kind: 'status', cell: (backend) => (backend.takes ? 'ready' : state('bad', 'not ready')) },
  { name: 'Node', cell: (backend) => backend.node },
  { name: 'Path', kind: 'note', cell: (backend) => [backend.way, backend.why].filter(Boolean).join('; ') },
];

function verdict(findings) {
  const [broken, warning] = ['bad', 'working'].map((grade) => findings.find((finding) => finding.grade === grade));
  if (broken) return h('p.says', {}, `Broken: ${broken.says}`);
  return warning ? h('p.says.calm', {}, `Warning: ${warning.says}`) : h('p', {}, h('strong', {}, 'No problems found.'));
}

function explained() {
  if (!checked) return null;
  if (checked.busy) return h('p.quiet', {}, 'Querying the nodes…');
  if (checked.error) return h('p.says', {}, checked.error);
  const { findings, backends: rows, task } = checked.response;
  const { name, port } = checked.way;
  return [
    h('h3', {}, `From ${task} to ${name}${port ? `, port ${port}` : ''}`),
    verdict(findings),
    h('ol.findings', {}, findings.map((finding) => h('li', {}, state(finding.grade, finding.says), finding.remedy && h('p', {}, finding.remedy)))),
    rows.length > 0 && table({ label: 'Backend tasks', rows: rows.map((row) => ({ ...row, key: row.addr })), columns: backends, empty: '' }),
  ];
}

function connectionForm() {
  const running = [...store.tasks.values()].filter((task) => task.state === 'running' && task.wanted);
  const names = running.slice(0, SUGGESTIONS).sort(byName).map((task) => task.name);
  return h('section', { 'aria-label': 'Check a connection' },
    h('h2', {}, 'Check a connection'),
    h('p.quiet', {}, 'Finds what blocks connections from a task, on its node and on the destination nodes.'),
    h('form.bar', { onsubmit: check },
      h('label', {}, 'From task', h('input', { name: 'task', list: 'tasks', required: true, autocomplete: 'off' })),
      h('label', {}, 'to', h('input', { name: 'name', list: 'names', required: true, placeholder: 'service or address', autocomplete: 'off' })),
      h('label', {}, 'port', h('input', { name: 'port', type: 'number', min: 1, max: 65535, placeholder: 'any' })),
      h('button', { type: 'submit' }, 'Check')),
    h('datalist', { id: 'tasks' }, names.map((name) => h('option', { value: name }))),
    h('datalist', { id: 'names' }, [...store.services.values()].slice(0, SUGGESTIONS).map((service) => h('option', { value: service.name }))),
    h('div', { role: 'status' }, explained()));
}

export function networks() {
  const list = [...store.networks.values()].sort(byName);
  const listed = remote('/api/routes').data;
  return {
    title: 'Networks',
    content: [
      list.length ? picture(list, 'all') : h('p.quiet', {}, 'There are no networks.'),
      list.length > 0 && h('p.legend', {}, h('span.encrypted', {}, 'encrypted between nodes'), h('span.clear', {}, 'clear text between nodes')),
      mayChange() && connectionForm(),
      h('h2', {}, 'Reachable from outside'),
      table({ label: 'Published ports', rows: outside(), columns: portColumns, empty: 'No service publishes a port.' }),
      listed?.routes.length > 0 && [h('h2', {}, 'Reachable through HTTP routes'), routeTable('Routes', listed)],
    ],
  };
}

export function network(target) {
  const found = find(store.networks, target);
  if (!found) return missing('Network');
  const { id } = found;
  const tasks = [...store.tasks.values()].filter((task) => task.health !== 'past' && task.addresses.some((address) => address.network === id));
  return {
    title: found.name,
    aside: state(found.encrypted ? 'good' : 'working', found.encrypted ? 'encrypted between nodes' : 'clear text between nodes'),
    content: [
      facts([['Subnets', found.subnets.join(', ')], ['Stack', stackLink(found.stack)], ['Outside', found.internal ? 'not reachable: it is internal' : 'reachable'], ['ID', h('code', {}, found.id)]]),
      picture([found], id),
      h('h2', {}, 'Tasks'),
      taskTable(`Tasks on ${found.name}`, tasks.sort(byName), 'No task is on it.', { without: USAGE }),
    ],
  };
}
