// Shows stacks: all of them, and one with all that belongs to it. A stack is a label of its objects.

import { h } from './dom.js';
import { mayChange, mayReadSecrets, store } from './store.js';
import { rollBackStack } from './actions.js';
import { buttons, byHealth, command, excerpt, joined, list, missing, networkLink, rank, serviceLink, serviceLinks, stackLink, state, table, time } from './components.js';
import { number } from './format.js';
import { remote } from './remote.js';
import { routeTable } from './routes.js';
import { fileTable } from './secrets.js';
import { serviceTable } from './services.js';
import { gaps } from './stats.js';
import { volumeTable } from './volumes.js';

function summary(name, services) {
  const count = (test) => services.filter(test).length;
  const bad = services.filter((service) => service.health === 'bad');
  const stopped = count((service) => service.stopped);
  const healthy = `${count((service) => service.health === 'good')}/${services.length} healthy${stopped ? `, ${stopped} stopped` : ''}`;
  return {
    id: name, name, services, bad,
    health: services.sort(byHealth)[0].health,
    status: stopped === services.length ? 'stopped' : healthy,
    running: services.reduce((sum, service) => sum + service.running, 0),
    changed: Math.max(...services.map((service) => service.changed)),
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
  { name: 'Services', kind: 'status', by: rank, cell: (stack) => state(stack.health, stack.status) },
  { name: 'Running tasks', kind: 'wide number', by: 'running', cell: (stack) => number(stack.running) },
  { name: 'Changed', kind: 'wide', by: (stack) => -stack.changed, cell: (stack) => time(stack.changed) },
  { name: 'Needs attention', kind: 'note', cell: ({ bad }) => joined(bad.map(({ id }) => serviceLink(id)), 5) },
];

export const stacks = () => ({
  title: 'Stacks',
  content: list({
    label: 'All stacks', columns, rows: all(), empty: ['There are no stacks. Deploy one: ', command('weft stack deploy -c compose.yaml NAME')],
    filter: 'Filter by name or service', text: (stack) => [stack.name, stack.services.map((service) => service.name)],
  }),
});

const RELEASE_HEALTH = { succeeded: 'good', paused: 'bad', 'rolled-back': 'bad', superseded: 'past', cancelled: 'past' };

const releaseTable = (stack) => (rows, label) => rows.length > 0 && table({
  label,
  rows: rows.map((release) => ({ ...release, stack, id: release.number, name: `release ${release.number}` })),
  columns: [
    { name: 'Release', kind: 'main', cell: ({ number, kind, restores }) => [String(number), h('span.quiet', {}, ` ${kind}${restores ? ` to ${restores}` : ''}`)] },
    { name: 'State', kind: 'status', cell: (release) => state(RELEASE_HEALTH[release.state] ?? 'working', release.state.replace('-', ' ')) },
    { name: 'Created', cell: (release) => time(release.created) },
    { name: 'Author', kind: 'wide', cell: (release) => release.author },
    { name: 'Commit', kind: 'wide', cell: ({ commit }) => commit && h('code', { title: commit }, commit.replace(/^(\w{7})\w*/, '$1')) },
    { name: 'Changes', kind: 'wide', cell: (release) => serviceLinks(release.services, 3) },
    { name: 'Message', kind: 'note', cell: ({ message, reasons }) => excerpt([message, ...reasons].filter(Boolean).join('; ')) },
    { name: '', kind: 'line', cell: (release) => release.can_return && release.number < rows[0].number && buttons(release, [['Roll back to this', rollBackStack]]) },
  ],
});

export function stack(name) {
  const found = all().find((one) => one.name === name);
  if (!found) return missing('Stack');
  const isOwn = (object) => object?.stack === name;
  const isOwnRoute = (route) => isOwn(store.services.get(route.service));
  // A kind of which the stack has nothing is left out.
  const section = (title, content) => content && h('section', { 'data-key': title }, h('h2', {}, title), content);
  const fetched = (title, draw, parent = '') => {
    const { data, error } = remote(`/api/${parent}${title.toLowerCase()}`);
    return section(title, error ? h('p.says', {}, error) : data && draw(data, `${title} of ${name}`));
  };
  const files = (kind) => (rows, label) => rows.some(isOwn) && fileTable(kind, label, rows.filter(isOwn));
  const networks = [...store.networks.values()].filter(isOwn);
  return {
    title: name,
    aside: state(found.health, found.status),
    content: [
      section('Services', [gaps(), serviceTable(`Services of ${name}`, found.services, ['Stack'])]),
      fetched('Releases', releaseTable(name), `stacks/${encodeURIComponent(name)}/`),
      fetched('Routes', (listed, label) => listed.routes.some(isOwnRoute) && routeTable(label, listed, isOwnRoute)),
      fetched('Volumes', (rows, label) => rows.some(isOwn) && volumeTable(label, rows.filter(isOwn))),
      mayReadSecrets() && [fetched('Secrets', files('secret')), fetched('Configs', files('config'))],
      section('Networks', networks.length > 0 && h('p', {}, joined(networks.map((network) => networkLink(network.id))))),
      mayChange() && /^[\w.-]+$/.test(name) && section('Removing it', h('p.quiet', {}, 'This removes all of the above except volumes: ', command(`weft stack rm ${name}`))),
    ],
  };
}
