// Shows tasks: all of them, and one with its output.

import { h } from './dom.js';
import { find, mayChange, store } from './store.js';
import { buttons, byHealth, choice, chosen, excerpt, facts, link, list, networkLink, nodeLink, nodeName, prose, rank, serviceLink, state, table, time } from './components.js';
import { remote } from './remote.js';
import { logs } from './logs.js';
import { ifRemoved } from './missing.js';
import { shell, shellButton } from './shell.js';
import { USAGE, gaps, usageColumns, usageFacts } from './stats.js';

const WHICH = 'Which tasks';
const KINDS = [['present', 'Present'], ['trouble', 'Not running'], ['past', 'Past']];

// A node that is down reports nothing, so the last state of its tasks means little.
const isLost = (task) => task.health !== 'past' && store.nodes.get(task.node)?.state === 'down';
const condition = (task) => (isLost(task) ? 'unknown' : task.wanted || task.health === 'past' ? task.state : 'stopping');
const message = (task) => (isLost(task) ? 'its node is down' : task.says);
const since = (task) => (isLost(task) ? store.nodes.get(task.node) : task).since;

const columns = [
  { name: 'Task', kind: 'main', by: 'name', cell: (task) => link('tasks', task.id, task.name) },
  { name: 'State', kind: 'status', by: (task) => `${rank(task)} ${condition(task)}`, cell: (task) => state(task.health, condition(task)) },
  { name: 'Service', kind: 'wide', cell: (task) => serviceLink(task.service) },
  { name: 'Node', by: (task) => nodeName(task.node), cell: (task) => nodeLink(task.node) },
  { name: 'Since', kind: 'end', by: (task) => -since(task), cell: (task) => time(since(task)) },
  ...usageColumns('tasks'),
  { name: 'Message', kind: 'note', cell: (task) => excerpt(message(task)) },
];

export function taskTable(label, rows, empty, { imageOf, ...options } = {}) {
  const image = { name: 'Image', kind: 'wide', by: imageOf, cell: (task) => h('code', { title: imageOf(task) }, imageOf(task)) };
  return table({ label, rows, empty, columns: imageOf ? [...columns.slice(0, -1), image, columns.at(-1)] : columns, ...options });
}

const SHOWN = {
  present: (task) => task.health !== 'past',
  trouble: (task) => task.health === 'bad' || (task.health === 'working' && task.says),
  past: (task) => task.health === 'past',
};

export function tasks() {
  const which = chosen(WHICH, KINDS);
  return {
    title: 'Tasks',
    content: [which !== 'past' && gaps(), list({
      label: 'All tasks', columns, without: which === 'past' ? USAGE : [], empty: 'There are no such tasks.',
      rows: [...store.tasks.values()].filter(SHOWN[which]).sort(which === 'past' ? (a, b) => b.since - a.since : byHealth),
      filter: 'Filter by name, node or message', text: (task) => [task.name, nodeName(task.node), message(task), condition(task)],
      controls: choice(WHICH, KINDS),
    })],
  };
}

export function task(target, tab) {
  const found = find(store.tasks, target);
  const id = found?.id ?? target;
  const output = logs({ target: id, name: found?.name ?? id, single: true });
  // Logs outlive the record of their task.
  if (!found) return ifRemoved('Task', id, () => ({ title: `Task ${id.slice(0, 12)}`, aside: state('past', 'no longer listed'), content: output }));
  if (tab === 'logs') return { title: `Logs of ${found.name}`, aside: [state(found.health, condition(found)), h('span.buttons', {}, link('tasks', id, 'About the task'))], content: output };
  if (tab === 'shell' && mayChange()) {
    return { title: `Shell in ${found.name}`, aside: [state(found.health, condition(found)), h('span.buttons', {}, link('tasks', id, 'Back to the task'))], content: shell(found) };
  }
  const addresses = found.addresses.map(({ network, addr }) => h('li', {}, addr, ' on ', networkLink(network)));
  const spec = store.services.has(found.service) ? remote(`/api/services/${found.service}/spec`).data : undefined;
  const image = spec?.other_images[id] ?? spec?.image;
  const outdated = found.health === 'past' ? 'an earlier one' : 'outdated; waiting to be replaced';
  return {
    title: found.name,
    aside: [state(found.health, condition(found)), ['running', 'starting'].includes(condition(found)) && buttons(found, [], shellButton(found))],
    content: [
      message(found) && h(`p.says${found.health === 'bad' ? '' : '.calm'}`, { 'data-key': 'says' }, prose(message(found))),
      found.health !== 'past' && gaps((node) => node === found.node),
      facts([
        ['Service', serviceLink(found.service)],
        ['Node', nodeLink(found.node)],
        ['Since', time(since(found))],
        ...(found.state === 'running' ? usageFacts('tasks', found) : []),
        ['Version', found.outdated ? outdated : 'up to date'],
        ['Addresses', addresses.length > 0 && h('ul', {}, addresses)],
        ['ID', h('code', {}, found.id)],
        ['Image', image && h('code', {}, image)],
      ]),
      output,
    ],
  };
}
