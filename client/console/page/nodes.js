// Shows nodes: all of them, and one with its tasks.

import { h } from './dom.js';
import { find, store } from './store.js';
import { activate } from './actions.js';
import { problemList } from './problems.js';
import { drain } from './repairs.js';
import { buttons, byHealth, facts, list, missing, problemsOf, rank, section, state, table, time } from './components.js';
import { remote } from './remote.js';
import { USAGE, gaps, rangeChoice, shareColumns, usageColumns, usagePlots } from './stats.js';
import { taskTable } from './tasks.js';
import { diskUse } from './volume-sizes.js';
import { volumeTable } from './volumes.js';
import { bytes, cpus } from './format.js';

const tasksOf = (id) => [...store.tasks.values()].filter((task) => task.node === id && task.health !== 'past');
const STATES = { active: '', pause: 'gets no new tasks', drain: 'drained' };
const SINCE = { ready: 'Ready since', down: 'Down since', pending: 'Waiting since' };
const status = (node) => [node.state, STATES[node.availability]].filter(Boolean).join(', ');

const columns = [
  { name: 'Node', kind: 'main', by: 'name', cell: (node) => h('a', { href: `#/nodes/${node.id}` }, node.name) },
  { name: 'State', kind: 'status', by: rank, cell: (node) => state(node.health, status(node)) },
  { name: 'Manager', by: 'manager', cell: (node) => node.manager },
  { name: 'Tasks', kind: 'number', by: 'tasks', cell: (node) => h('span', {}, String(node.tasks), h('span.narrow', {}, node.tasks === 1 ? ' task' : ' tasks')) },
  ...usageColumns('nodes'),
  { name: 'Address', kind: 'wide', by: 'address', cell: (node) => node.address },
  { name: 'Release', kind: 'wide', by: 'version', cell: (node) => node.version },
  { name: 'Message', kind: 'note', cell: (node) => node.message },
];
const short = [...columns.slice(0, 2), ...shareColumns];

export function nodeTable(brief) {
  const counts = new Map();
  for (const task of store.tasks.values()) {
    if (task.health !== 'past' && task.wanted) counts.set(task.node, (counts.get(task.node) ?? 0) + 1);
  }
  const rows = [...store.nodes.values()].map((node) => ({ ...node, tasks: counts.get(node.id) ?? 0 })).sort(byHealth);
  const empty = 'None of your tasks has a node.';
  // The users of a stack get only the nodes of its tasks, without their roles and measurements.
  const without = store.me.stack ? ['Manager', ...USAGE] : [];
  if (brief) return table({ label: 'Nodes', rows, columns: short, first: 6, without, empty });
  return list({ label: 'All nodes', rows, columns, without, empty, filter: 'Filter by name, address or label', text: (node) => [node.name, node.address, node.labels, status(node)] });
}

export const nodesTitle = () => (store.me.stack ? 'Nodes in use' : 'Nodes');
export const nodes = () => ({ title: nodesTitle(), content: [gaps(), nodeTable(false)] });

export function node(target) {
  const found = find(store.nodes, target);
  if (!found) return missing('Node');
  const { id } = found;
  const changes = [found.availability !== 'active' && ['Activate', activate], found.availability !== 'drain' && ['Drain', drain]];
  const offered = !store.me.stack && found.state !== 'pending';
  const isHere = (volume) => volume.copies.some((copy) => copy.node === id) || volume.spares.some((spare) => spare.hostname === found.name);
  const volumes = remote('/api/volumes').data?.filter(isHere) ?? [];
  return {
    title: found.name,
    aside: [state(found.health, status(found)), offered && buttons(found, changes)],
    content: [
      problemList(problemsOf('node', found.name)) || (found.message && h('p.says.calm.sentence', {}, found.message)),
      facts([
        ['Manager', found.manager],
        ['Address', found.address],
        [SINCE[found.state] ?? 'Since', time(found.since)],
        ['Size', found.memory > 0 && `${cpus(found.nano_cpus)}, ${bytes(found.memory)}`],
        ['Encrypted networks', found.encrypts ? 'yes' : 'not possible on this node'],
        ['Labels', found.labels.join(', ')],
        ['Release', found.version],
        ['ID', h('code', {}, found.id)],
      ]),
      section('Use of the whole machine', offered && [gaps((other) => other === id), usagePlots('nodes', found)], rangeChoice()),
      offered && diskUse(id, volumes),
      h('h2', {}, 'Tasks'),
      taskTable(`Tasks on ${found.name}`, tasksOf(id).sort(byHealth), 'It runs no tasks.', { first: 25, without: ['Node'] }),
      volumes.length > 0 && [h('h2', {}, 'Volumes'), volumeTable(`Volumes on ${found.name}`, volumes, id)],
    ],
  };
}
