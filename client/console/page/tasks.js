// Shows tasks: all of them, and one with its output.

import { h } from './dom.js';
import { store } from './store.js';
import { number } from './format.js';
import { byHealth, choice, chosen, facts, filter, filterText, networkLink, nodeLink, nodeName, serviceLink, state, table, time } from './components.js';

const FILTER = 'Filter by name, node or message';
const WHICH = 'Which tasks';

const name = { name: 'Task', kind: 'main', cell: (task) => h('a', { href: `#/tasks/${task.id}` }, task.name) };
const status = { name: 'State', kind: 'status', cell: (task) => state(task.health, task.wanted || task.health === 'past' ? task.state : 'stopping') };
const node = { name: 'Node', cell: (task) => nodeLink(task.node) };
const since = { name: 'Since', cell: (task) => time(task.since) };
const says = { name: 'Message', kind: 'note', cell: (task) => task.says };

export const taskTable = (label, rows, empty) => table({ label, rows, empty, columns: [name, status, node, since, says] });

const SHOWN = {
  present: (task) => task.health !== 'past',
  trouble: (task) => task.health === 'bad' || (task.health === 'working' && task.says),
  past: (task) => task.health === 'past',
};

export function tasks() {
  const text = filterText(FILTER);
  const matches = (task) => !text || `${task.name} ${nodeName(task.node)} ${task.says} ${task.state}`.toLowerCase().includes(text);
  const rows = [...store.tasks.values()].filter(SHOWN[chosen(WHICH, 'present')]).filter(matches).sort(byHealth);
  return {
    title: 'Tasks',
    content: [
      h('div.bar', {}, filter(FILTER), choice(WHICH, [['present', 'Present'], ['trouble', 'Not running'], ['past', 'Past']]), h('span.quiet', { role: 'status' }, `${number(rows.length)} shown`)),
      taskTable('All tasks', rows, 'There are no such tasks.'),
    ],
  };
}

export function task(id) {
  const found = store.tasks.get(id);
  if (!found) return { title: 'Task', content: h('p.quiet', {}, 'This task was removed from the history of its slot.') };
  const addresses = found.addresses.map(({ network, addr }) => h('li', {}, addr, ' on ', networkLink(network)));
  return {
    title: found.name,
    aside: state(found.health, found.state),
    content: [
      found.says && h(`p.says${found.health === 'bad' ? '' : '.calm'}`, {}, found.says),
      facts([
        ['Service', serviceLink(found.service)],
        ['Node', nodeLink(found.node)],
        ['Since', time(found.since)],
        ['Version', found.outdated ? 'outdated; waiting to be replaced' : 'up to date'],
        ['Addresses', addresses.length && h('ul', {}, addresses)],
        ['ID', h('code', {}, found.id)],
      ]),
      h('h2', {}, 'Output'),
      h('weft-logs', { target: found.id, tail: 500, 'data-key': found.id }),
    ],
  };
}
