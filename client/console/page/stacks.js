// Shows stacks: all of them, and one with all that belongs to it. A stack is a label of its objects.

import { h } from './dom.js';
import { mayChange, mayReadSecrets, store } from './store.js';
import { buttons, byHealth, command, excerpt, joined, list, networkLink, problemHealth, rank, section, stackLink, state, tabs, time } from './components.js';
import { logs } from './logs.js';
import { gone, outside } from './missing.js';
import { problemList } from './problems.js';
import { canReturn, releaseList, releasesPath, rollBackStack } from './releases.js';
import { stackMap } from './stack-map.js';
import { timeline } from './timeline.js';
import { number, plural } from './format.js';
import { remote, withRemote } from './remote.js';
import { routeRows, routeTable } from './routes.js';
import { fileTable } from './secrets.js';
import { serviceTable } from './services.js';
import { gaps } from './stats.js';
import { assess, volumeTable } from './volumes.js';

function summary(name, services) {
  const count = (test) => services.filter(test).length;
  const problems = store.problems.filter((problem) => problem.stacks.includes(name) || services.some(({ id }) => problem.services.includes(id)));
  const stopped = count((service) => service.stopped);
  // A canary may hold for days, with all tasks running.
  const updating = count(({ health, update, running, wanted }) => health === 'working' && (update?.active || update?.paused) && running >= wanted);
  const healthy = `${count((service) => service.health === 'good') + updating}/${services.length} healthy${updating ? `, ${updating} updating` : ''}${stopped ? `, ${stopped} stopped` : ''}`;
  return {
    id: name, name, services, problems,
    health: [services.sort(byHealth)[0], ...problems.map((problem) => ({ health: problemHealth(problem) }))].sort(byHealth)[0].health,
    status: problems.length ? plural(problems.length, 'problem') : stopped === services.length ? 'stopped' : healthy,
    running: services.reduce((sum, service) => sum + service.running, 0),
    // Each run changes the record of a scheduled job.
    changed: Math.max(...services.map((service) => (service.schedule ? 0 : service.changed))),
  };
}

function all() {
  const members = new Map();
  for (const service of store.services.values()) {
    if (service.stack) (members.get(service.stack) ?? members.set(service.stack, []).get(service.stack)).push(service);
  }
  return [...members].map(([name, services]) => summary(name, services)).sort(byHealth);
}

const columns = [
  { name: 'Stack', kind: 'main', by: 'name', cell: (stack) => stackLink(stack.name) },
  { name: 'State', kind: 'status', by: rank, cell: (stack) => state(stack.health, stack.status) },
  { name: 'Running tasks', kind: 'wide number', by: 'running', cell: (stack) => number(stack.running) },
  { name: 'Changed', kind: 'wide', by: (stack) => -stack.changed, cell: (stack) => stack.changed > 0 && time(stack.changed) },
  { name: 'Needs attention', kind: 'note', cell: ({ problems }) => excerpt(problems.map(({ title }) => title).join('; ')) },
];

export const stacks = () => ({
  title: 'Stacks',
  content: list({
    label: 'All stacks', columns, rows: all(), empty: ['There are no stacks. Deploy one: ', command('weft stack deploy -c compose.yaml NAME')],
    filter: 'Filter by name or service', text: (stack) => [stack.name, stack.services.map((service) => service.name)],
  }),
});

function status({ name, services, problems }) {
  const isOwn = (object) => object?.stack === name;
  const isOwnRoute = (route) => isOwn(store.services.get(route.service));
  // A kind of which the stack has nothing is left out.
  const fetched = (title, draw) => {
    const { data, error } = remote(`/api/${title.toLowerCase()}`);
    return section(title, error ? h('p.says', {}, error) : data && draw(data, `${title} of ${name}`));
  };
  const files = (kind) => (rows, label) => rows.some(isOwn) && fileTable(kind, label, rows.filter(isOwn));
  const networks = [...store.networks.values()].filter(isOwn);
  const [routes, volumes] = [remote('/api/routes').data, remote('/api/volumes').data];
  return [
    problemList(problems, true),
    stackMap(services, routes ? routeRows(routes) : [], volumes?.map(assess) ?? []),
    section('Services', [gaps(), serviceTable(`Services of ${name}`, services, ['Stack'])]),
    fetched('Routes', (listed, label) => listed.routes.some(isOwnRoute) && routeTable(label, listed, isOwnRoute)),
    fetched('Volumes', (rows, label) => rows.some(isOwn) && volumeTable(label, rows.filter(isOwn))),
    mayReadSecrets() && [fetched('Secrets', files('secret')), fetched('Configs', files('config'))],
    section('Networks', networks.length > 0 && h('p', {}, joined(networks.map((network) => networkLink(network.id))))),
    mayChange() && /^[\w.-]+$/.test(name) && section('Removing it', h('p.quiet', {}, 'This removes all of the above except volumes: ', command(`weft stack rm ${name}`))),
  ];
}

export function stack(name, tab) {
  if (store.me.stack && name !== store.me.stack) return outside();
  const found = all().find((one) => one.name === name);
  const views = new Map([
    ['status', () => (found ? status(found) : gone('Stack'))],
    ['logs', () => logs({ stack: name, name, tasks: [...store.tasks.values()].filter((task) => store.services.get(task.service)?.stack === name).length })],
    ['releases', () => withRemote(releasesPath(name), (rows) => releaseList(name, rows))],
    ['history', () => timeline({ stack: name })],
  ]);
  const releases = remote(releasesPath(name)).data ?? [];
  const hasEarlier = releases.some((release) => canReturn(release, releases[0].number));
  return {
    title: name,
    aside: found && [state(found.health, found.status), buttons(name, [hasEarlier && ['Roll back', () => rollBackStack(name, 0)]])],
    content: [tabs('stacks', name, tab, [...views.keys()]), (views.get(tab) ?? views.get('status'))()],
  };
}
