// Shows nodes: all of them, and one with its tasks.

import { h } from './dom.js';
import { mayChange, store } from './store.js';
import { drain, activate } from './actions.js';
import { byHealth, facts, state, table, time } from './components.js';
import { taskTable } from './tasks.js';
import { bytes, cpus } from './format.js';

const tasksOf = (id) => [...store.tasks.values()].filter((task) => task.node === id && task.health !== 'past');
const STATES = { active: '', pause: 'gets no new tasks', drain: 'drained' };
const status = (node) => [node.state, STATES[node.availability]].filter(Boolean).join(', ');

const columns = [
  { name: 'Node', kind: 'main', cell: (node) => h('a', { href: `#/nodes/${node.id}` }, node.name) },
  { name: 'State', kind: 'status', cell: (node) => state(node.health, status(node)) },
  { name: 'Manager', cell: (node) => node.manager },
  { name: 'Tasks', kind: 'number', cell: (node) => h('span', {}, String(node.tasks), h('span.narrow', {}, ' tasks')) },
  { name: 'CPUs', kind: 'wide number', cell: (node) => cpus(node.nano_cpus) },
  { name: 'Memory', kind: 'wide number', cell: (node) => bytes(node.memory) },
  { name: 'Address', kind: 'wide', cell: (node) => node.address },
  { name: 'Release', kind: 'wide', cell: (node) => node.version },
  { name: 'Message', kind: 'note', cell: (node) => node.message },
];
const short = columns.filter((column) => ['Node', 'State', 'Manager', 'Tasks'].includes(column.name));

export function nodeTable(brief) {
  const counts = new Map();
  for (const task of store.tasks.values()) {
    if (task.health !== 'past') counts.set(task.node, (counts.get(task.node) ?? 0) + 1);
  }
  const rows = [...store.nodes.values()].map((node) => ({ ...node, tasks: counts.get(node.id) ?? 0 })).sort(byHealth);
  return table({ label: brief ? 'Nodes' : 'All nodes', rows, columns: brief ? short : columns, empty: 'You may not see the nodes, or there are none.' });
}

export const nodes = () => ({ title: 'Nodes', content: nodeTable(false) });

export function node(id) {
  const found = store.nodes.get(id);
  if (!found) return { title: 'Node', content: h('p.quiet', {}, 'This node does not exist, or was removed.') };
  const change = found.availability === 'active'
    ? h('button', { type: 'button', onclick: () => drain(found) }, 'Drain…')
    : h('button', { type: 'button', onclick: () => activate(found) }, 'Activate…');
  const offered = mayChange() && !store.me.stack && found.state !== 'pending';
  return {
    title: found.name,
    aside: [state(found.health, status(found)), offered && h('span.buttons', {}, change)],
    content: [
      found.message && h('p.says', {}, found.message),
      facts([
        ['Manager', found.manager],
        ['Address', found.address],
        ['In this state since', time(found.since)],
        ['Size', found.memory > 0 && `${cpus(found.nano_cpus)}, ${bytes(found.memory)}`],
        ['Encrypted networks', found.encrypts ? 'yes' : 'not possible on this node'],
        ['Labels', found.labels.join(', ')],
        ['Release', found.version],
        ['ID', h('code', {}, found.id)],
      ]),
      h('h2', {}, 'Tasks'),
      taskTable(`Tasks on ${found.name}`, tasksOf(id).sort(byHealth), 'It runs no tasks.'),
    ],
  };
}
