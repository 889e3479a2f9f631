// Shows services: all of them, and one with its update, tasks and output.

import { h } from './dom.js';
import { mayChange, store } from './store.js';
import { rollBack, scale, start } from './actions.js';
import { byHealth, facts, filter, filterText, joined, networkLink, progress, state, table, time } from './components.js';
import { taskTable } from './tasks.js';

const FILTER = 'Filter by name, stack or image';

function counts({ stopped, running, completed, wanted }) {
  if (stopped) return `${running}/${wanted} stopped`;
  return completed === null ? `${running}/${wanted}` : `${completed}/${wanted} done`;
}
const STATES = { bad: 'needs attention', working: 'changing', good: 'healthy' };

const columns = [
  { name: 'Service', kind: 'main', cell: (service) => h('a', { href: `#/services/${service.id}` }, service.name) },
  { name: 'Tasks', kind: 'status', cell: (service) => state(service.health, counts(service)) },
  { name: 'Runs', kind: 'wide', cell: (service) => h('code', {}, service.runs) },
  { name: 'Ports', kind: 'wide', cell: (service) => service.ports.join(', ') },
  { name: 'Changed', kind: 'wide', cell: (service) => time(service.changed) },
  { name: 'Message', kind: 'note', cell: (service) => (service.update?.active ? [progress(service), service.update.message] : service.says) },
];
const short = columns.filter((column) => ['Service', 'Tasks', 'Message'].includes(column.name));

export const serviceTable = (rows, brief) => table({ label: brief ? 'Services' : 'All services', rows, columns: brief ? short : columns, empty: 'There are no services.' });

export function services() {
  const text = filterText(FILTER);
  const matches = (service) => !text || `${service.name} ${service.stack} ${service.runs}`.toLowerCase().includes(text);
  const rows = [...store.services.values()].filter(matches).sort(byHealth);
  return { title: 'Services', content: [h('div.bar', {}, filter(FILTER)), serviceTable(rows, false)] };
}

function update(service) {
  const { update } = service;
  if (!update) return null;
  return h(`section.update`, { 'aria-label': 'Last update' },
    h('h2', {}, 'Last update'),
    h('p', {}, state(update.paused ? 'bad' : update.active ? 'working' : 'good', update.state), ' started ', time(update.started)),
    (update.active || update.paused) && progress(service),
    update.active && update.message && h('p', {}, update.message));
}

export function service(id) {
  const found = store.services.get(id);
  if (!found) return { title: 'Service', content: h('p.quiet', {}, 'This service does not exist, or was removed.') };
  const tasks = [...store.tasks.values()].filter((task) => task.service === id).sort(byHealth);
  const scalable = !found.stopped && ['replicated', 'job'].includes(found.mode);
  return {
    title: found.name,
    aside: [state(found.health, found.stopped ? counts(found) : `${counts(found)}, ${STATES[found.health]}`), mayChange() && h('span.buttons', {},
      found.stopped && h('button', { type: 'button', onclick: () => start(found) }, 'Start…'),
      scalable && h('button', { type: 'button', onclick: () => scale(found) }, 'Scale…'),
      found.has_previous && h('button', { type: 'button', onclick: () => rollBack(found) }, 'Roll back…'))],
    content: [
      found.says && !found.update?.active && h(`p.says${found.health === 'bad' ? '' : '.calm'}`, {}, found.says),
      facts([
        ['Runs', h('code', {}, found.runs)],
        ['Mode', found.schedule ? `${found.mode}, at ${found.schedule}` : found.mode],
        ['Stack', found.stack],
        ['Networks', joined(found.networks.map(networkLink))],
        ['Published ports', found.ports.join(', ')],
        ['Changed', time(found.changed)],
      ]),
      update(found),
      h('h2', {}, 'Tasks'),
      taskTable(`Tasks of ${found.name}`, tasks, 'It has no tasks.'),
      h('h2', {}, 'Output'),
      h('weft-logs', { target: found.id, tail: Math.ceil(1000 / Math.max(tasks.length, 5)), 'data-key': found.id }),
    ],
  };
}
