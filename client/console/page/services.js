// Shows services: all of them, and one with its update, tasks, output and spec.

import { h } from './dom.js';
import { mayReadSecrets, store } from './store.js';
import { changeImage, changes, remove, restart, rollBack, runNow, scale, start, stop } from './actions.js';
import { buttons, byHealth, excerpt, facts, joined, lastLines, link, list, missing, networkLink, progress, prose, rank, stackLink, state, table, time } from './components.js';
import { remote, withRemote } from './remote.js';
import { routeTable } from './routes.js';
import { USAGE, gaps, trafficPlots, usageColumns, usagePlots } from './stats.js';
import { taskTable } from './tasks.js';

// A longer command or image gets a row of its own on the service's page.
const LONG_COMMAND = 60;

function counts({ stopped, running, completed, wanted }) {
  if (stopped) return `${running}/${wanted} stopped`;
  return completed === null ? `${running}/${wanted}` : `${completed}/${wanted} done`;
}
const STATES = { bad: 'needs attention', working: 'changing', good: 'healthy' };

// One port on each line, since running text would break at their arrows.
const ports = ({ ports: all }, limit) => all.length > 0 && h('ul.whole', {},
  all.slice(0, limit).map((port) => h('li', {}, port)), all.length > limit && h('li.quiet', {}, `and ${all.length - limit} more`));

// The row has the service's name already, and a long one would fill the excerpt.
const reason = ({ name, says }) => says.split('; ').map((part) => (part.startsWith(`${name}.`) ? `task ${part.slice(name.length + 1)}` : part)).join('; ');

const columns = [
  { name: 'Service', kind: 'main', by: 'name', cell: (service) => link('services', service.id, service.name) },
  { name: 'Tasks', kind: 'status', by: rank, cell: (service) => state(service.health, counts(service)) },
  ...usageColumns('services'),
  { name: 'Stack', kind: 'wide', by: 'stack', cell: (service) => stackLink(service.stack) },
  { name: 'Runs', kind: 'wide', by: 'runs', cell: (service) => h('code', { title: service.runs }, service.runs) },
  { name: 'Ports', kind: 'wide', cell: (service) => ports(service, 2) },
  { name: 'Changed', kind: 'wide', by: (service) => -service.changed, cell: (service) => time(service.changed) },
  { name: 'Message', kind: 'note', cell: (service) => (service.update?.active ? [progress(service), service.update.message] : excerpt(reason(service))) },
];

export const serviceTable = (label, rows, without) => table({ label, rows, columns, without, empty: 'There are no services.' });

export const services = () => ({
  title: 'Services',
  content: [gaps(), list({
    label: 'All services', columns, empty: 'There are no services.', rows: [...store.services.values()].sort(byHealth),
    filter: 'Filter by name, stack or image', text: (service) => [service.name, service.stack, service.runs, service.ports],
  })],
});

function update(service) {
  const { update } = service;
  if (!update?.active && !update?.paused) return null;
  return h('section.update', { 'aria-label': 'Update', 'data-key': 'update' },
    h('h2', {}, 'Update'),
    h('p', {}, state(update.paused ? 'bad' : 'working', update.state), ', started ', time(update.started)),
    progress(service),
    update.active && update.message && h('p', {}, update.message));
}

function status(service, spec) {
  const tasks = [...store.tasks.values()].filter((task) => task.service === service.id);
  const ended = tasks.filter((task) => task.health === 'past').sort((a, b) => b.since - a.since);
  const imageOf = spec?.image ? (task) => spec.other_images[task.id] ?? spec.image : undefined;
  const last = service.update;
  return [
    facts([
      ['Runs', h(service.runs.length > LONG_COMMAND ? 'code.long' : 'code', {}, service.runs)],
      ['Mode', service.schedule ? `${service.mode}, at ${service.schedule} (UTC)` : service.mode],
      ['Stack', stackLink(service.stack)],
      ['Networks', joined(service.networks.map(networkLink))],
      ['Published ports', ports(service, 5)],
      ['Changed', time(service.changed)],
      ['Last update', last && !last.active && !last.paused && [`${last.state}, started `, time(last.started)]],
    ]),
    update(service),
    // Any node may route requests, wherever the tasks run.
    h('section', { 'data-key': 'usage' }, h('h2', {}, 'Use of all its tasks'),
      gaps((node) => spec?.routed || tasks.some((task) => task.node === node && task.health !== 'past')), usagePlots('services', service)),
    h('section', { 'data-key': 'tasks' }, h('h2', {}, 'Tasks'),
      taskTable(`Tasks of ${service.name}`, tasks.filter((task) => task.health !== 'past').sort(byHealth), 'It runs no tasks.', { first: 5, without: ['Service'] }),
      ended.length > 0 && h('details', { 'data-key': 'ended' }, h('summary', {}, `Ended tasks (${ended.length})`),
        taskTable(`Ended tasks of ${service.name}`, ended, '', { first: 10, without: ['Service', ...USAGE], imageOf }))),
    h('section', { 'data-key': 'output' }, h('h2', {}, 'Output'), h('weft-logs', { target: service.id, name: service.name, tasks: tasks.length })),
    spec?.routed && h('section', { 'data-key': 'routes' }, h('h2', {}, 'Routes'), trafficPlots(service.id),
      withRemote('/api/routes', (all) => routeTable(`Routes of ${service.name}`, all, (route) => route.service === service.id))),
  ];
}

function settings(spec) {
  const groups = new Map();
  for (const setting of spec.settings) groups.set(setting.group, [...groups.get(setting.group) ?? [], setting]);
  const value = ({ text, link: page }) => {
    const linked = page && (mayReadSecrets() || !/^(secrets|configs)\//.test(page));
    return h('code', {}, linked ? h('a', { href: `#/${page}` }, text) : text);
  };
  return [
    spec.rollback && h('section', { 'data-key': 'rollback' }, h('h2', {}, 'What a rollback would change'), changes(spec.rollback)),
    [...groups].map(([group, own]) => h('section', { 'data-key': group }, h('h2', {}, group),
      h('dl.settings', {}, own.map(({ name, values }) => h('div', {}, h('dt', {}, name), h('dd', {}, values.map(value))))))),
  ];
}

export function service(id, tab) {
  const found = store.services.get(id);
  if (!found) return missing('Service');
  const path = `/api/services/${id}/spec`;
  const spec = remote(path).data;
  const { stopped } = found;
  const isJob = found.mode.endsWith('job');
  const tabLink = (name, text) => h('a', { href: `#/services/${id}${name && `/${name}`}`, 'aria-current': name === (tab ?? '') && 'page' }, text);
  return {
    title: found.name,
    aside: [state(found.health, stopped ? counts(found) : `${counts(found)}, ${STATES[found.health]}`), buttons(found, [
      stopped ? ['Start', start] : isJob ? ['Run now', runNow] : ['Restart', restart],
      !stopped && ['replicated', 'job'].includes(found.mode) && ['Scale', scale],
      spec?.image !== '' && ['Change image', changeImage],
      found.has_previous && ['Roll back', rollBack],
      !stopped && ['Stop', stop],
      ['Remove', remove('service')],
    ])],
    content: [
      found.says && !found.update?.active && h(`div.says${found.health === 'bad' ? '' : '.calm'}`, { 'data-key': 'says' }, prose(found.says), found.health === 'bad' && lastLines(id)),
      h('nav.tabs', { 'aria-label': 'Views of the service', 'data-key': 'tabs' }, tabLink('', 'Status'), tabLink('spec', 'Spec')),
      tab === 'spec' ? withRemote(path, settings) : status(found, spec),
    ],
  };
}
