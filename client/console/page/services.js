// Shows services: all of them, and one with its update, tasks, logs and spec.

import { h } from './dom.js';
import { find, now, store, withoutPasswords } from './store.js';
import { changeImage, remove, restart, rollBack, runNow, scale, start, stop } from './actions.js';
import { buttons, byHealth, excerpt, facts, joined, link, list, networkLink, progress, prose, rank, section, stackLink, state, table, tabs, time } from './components.js';
import { clock, duration } from './format.js';
import { logs } from './logs.js';
import { gone, ifRemoved } from './missing.js';
import { parameter, setParameters } from './parameters.js';
import { problemList } from './problems.js';
import { remote, withRemote } from './remote.js';
import { routeTable } from './routes.js';
import { shellButton } from './shell.js';
import { settings, variables } from './spec.js';
import { USAGE, gaps, rangeChoice, trafficPlots, usageColumns, usagePlots } from './stats.js';
import { taskTable } from './tasks.js';
import { restarts, timeline } from './timeline.js';

// A longer command or image gets a row of its own on the service's page.
const LONG_COMMAND = 60;

export function counts({ stopped, running, completed, wanted }) {
  if (stopped) return `${running}/${wanted} stopped`;
  return completed === null ? `${running}/${wanted}` : `${completed}/${wanted} done`;
}
const STATES = { bad: 'needs attention', warning: 'at risk', working: 'changing', good: 'healthy' };

// One port on each line, since running text would break at their arrows.
const ports = ({ ports: all }, limit) => all.length > 0 && h('ul.whole', {},
  all.slice(0, limit).map((port) => h('li', {}, port)), all.length > limit && h('li.quiet', {}, `and ${all.length - limit} more`));

// The row has the service's name already, and a long one would fill the excerpt.
const reason = ({ name, says }) => says.split('; ').map((part) => (part.startsWith(`${name}.`) ? `task ${part.slice(name.length + 1)}` : part)).join('; ');

const restartLink = ({ id }) => (restarts(id) ? link('services', id, String(restarts(id)), 'history') : h('span.quiet', {}, restarts(id) ?? '–'));

const columns = [
  { name: 'Service', kind: 'main', by: 'name', cell: (service) => link('services', service.id, service.name) },
  { name: 'Tasks', kind: 'status', by: rank, cell: (service) => state(service.health, counts(service)) },
  ...usageColumns('services'),
  { name: 'Stack', kind: 'wide', by: 'stack', cell: (service) => stackLink(service.stack) },
  { name: 'Runs', kind: 'wide', by: 'runs', cell: (service) => h('code', { title: service.runs }, service.runs) },
  { name: 'Ports', kind: 'wide', cell: (service) => ports(service, 2) },
  { name: 'Restarts', kind: 'wide number', by: ({ id }) => restarts(id) ?? 0, cell: restartLink },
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

const keepEnded = ({ target }) => target.isConnected && setParameters({ ended: target.open ? 'shown' : '' });

function status(service, spec, tasks) {
  const ended = tasks.filter((task) => task.health === 'past').sort((a, b) => b.since - a.since);
  const imageOf = spec?.image ? (task) => spec.other_images[task.id] ?? spec.image : undefined;
  const last = service.update;
  return [
    problemList(store.problems.filter((problem) => problem.id === service.id || problem.services.includes(service.id))) || (service.says && !last?.active && h(service.health === 'bad' ? 'p.says' : 'p.says.calm', { 'data-key': 'says' }, prose(service.says))),
    facts([
      ['Runs', h(service.runs.length > LONG_COMMAND ? 'code.long' : 'code', {}, service.runs)],
      ['In use', spec?.in_use.length > 0 && h('ul', {}, spec.in_use.map((note) => h('li', {}, withoutPasswords(note))))],
      ['Mode', service.schedule ? `${service.mode}, at ${service.schedule}${service.schedule.includes('TZ=') ? '' : ' (UTC)'}` : service.mode],
      ['Last run', service.last_run > 0 && time(service.last_run)],
      ['Next run', service.next_run > 0 && `${clock(service.next_run)} (in ${duration(service.next_run - now())})`],
      ['Stack', stackLink(service.stack)],
      ['Networks', joined(service.networks.map(networkLink))],
      ['Published ports', ports(service, 5)],
      ['Restarts this week', restartLink(service)],
      // Each run changes the record of a scheduled job.
      ['Changed', !service.schedule && time(service.changed)],
      ['Last update', last && !last.active && !last.paused && [`${last.state}, started `, time(last.started)]],
    ]),
    update(service),
    section('Tasks', [
      taskTable(`Tasks of ${service.name}`, tasks.filter((task) => task.health !== 'past').sort(byHealth), 'It runs no tasks.', { first: 5, without: ['Service'] }),
      ended.length > 0 && h('details', { 'data-key': 'ended', open: parameter('ended') === 'shown', ontoggle: keepEnded }, h('summary', {}, `Ended tasks (${ended.length})`),
        taskTable(`Ended tasks of ${service.name}`, ended, '', { first: 10, without: ['Service', ...USAGE], imageOf })),
    ]),
    section('Use', [
      // Any node may route requests, wherever the tasks run.
      gaps((node) => spec?.routed || tasks.some((task) => task.node === node && task.health !== 'past')),
      usagePlots('services', service), spec?.routed && trafficPlots(service),
    ], rangeChoice()),
    section('Routes', spec?.routed && withRemote('/api/routes', (all) => routeTable(`Routes of ${service.name}`, all, (route) => route.service === service.id))),
  ];
}

const removed = (target, tab) => (tab === 'logs'
  ? { title: 'Logs of a removed service', content: logs({ target, name: target }) }
  : { title: 'Service', content: gone('Service', link('services', target, 'Open its logs', 'logs')) });

export function service(target, tab) {
  const found = find(store.services, target);
  if (!found) return ifRemoved('Service', target, () => removed(target, tab));
  const { id, name } = found;
  const tasks = [...store.tasks.values()].filter((task) => task.service === id);
  const path = `/api/services/${id}/spec`;
  const spec = remote(path).data;
  const { stopped } = found;
  const isJob = found.mode.endsWith('job');
  const views = new Map([
    ['status', () => status(found, spec, tasks)],
    ['logs', () => logs({ target: id, name, tasks: tasks.length })],
    ['history', () => timeline({ object: id })],
    ['variables', () => withRemote(path, (own) => variables(found, own))],
    ['spec', () => withRemote(path, settings)],
  ]);
  const firstIn = (wanted) => tasks.filter((task) => task.state === wanted).sort(byHealth)[0];
  return {
    title: found.name,
    aside: [state(found.health, stopped ? counts(found) : `${counts(found)}, ${STATES[found.health]}`), buttons(found, [
      stopped ? ['Start', start] : isJob ? ['Run now', runNow] : ['Restart', restart],
      !stopped && ['replicated', 'job'].includes(found.mode) && ['Scale', scale],
      spec?.image !== '' && ['Change image', changeImage],
      found.has_previous && ['Roll back', rollBack],
      !stopped && ['Stop', stop],
      ['Remove', remove('service')],
    ], shellButton(firstIn('running') ?? firstIn('starting')))],
    content: [tabs('services', target, tab, [...views.keys()]), (views.get(tab) ?? views.get('status'))()],
  };
}
