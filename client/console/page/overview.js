// Shows the whole cluster at a glance: what is wrong first.

import { h } from './dom.js';
import { store } from './store.js';
import { eventTable } from './history.js';
import { nodeTable, nodesTitle } from './nodes.js';
import { byHealth, problems } from './components.js';
import { serviceTable } from './services.js';
import { USAGE } from './stats.js';
import { number, plural } from './format.js';

function spare({ voters, reachable }) {
  const left = reachable - Math.floor(voters / 2) - 1;
  if (left < 0) return 'no majority';
  return left ? `${plural(left, 'failure')} to spare` : 'none to spare';
}

const figure = (href, name, value, note) => h('a.figure', { href }, h('span', {}, name), h('strong', {}, value), h('span.quiet', {}, note));

function figures() {
  const nodes = [...store.nodes.values()].filter((node) => node.state !== 'pending');
  const services = [...store.services.values()];
  const tasks = [...store.tasks.values()].filter((task) => task.health !== 'past');
  const { managers } = store;
  const healthy = services.filter((service) => service.health === 'good').length;
  const stopped = services.filter((service) => service.stopped).length;
  const running = tasks.filter((task) => task.state === 'running' && store.nodes.get(task.node)?.state !== 'down').length;
  const missing = services.filter((service) => !service.stopped && service.completed === null)
    .reduce((sum, service) => sum + Math.max(0, service.wanted - service.running), 0);
  return h('div.figures', {},
    figure('#/nodes', nodesTitle(), `${nodes.filter((node) => node.state === 'ready').length}/${nodes.length}`, 'ready'),
    managers.known && figure('#/nodes', 'Managers', `${managers.reachable}/${managers.voters}`, spare(managers)),
    figure('#/services', 'Services', `${healthy}/${services.length}`, stopped ? `healthy, ${number(stopped)} stopped` : 'healthy'),
    figure('#/tasks', 'Tasks', number(running), missing ? `running, ${number(missing)} missing` : 'running'));
}

export function overview() {
  const list = store.problems;
  return {
    title: 'Overview',
    content: [
      figures(),
      h('section', { 'aria-label': 'What needs attention' },
        h('h2', {}, list.length ? `${plural(list.length, 'thing')} ${list.length === 1 ? 'needs' : 'need'} attention` : 'Nothing needs attention'),
        list.length > 0 && problems(list)),
      h('div.columns', {},
        h('section', {}, h('h2', {}, 'Services'), serviceTable('Services', [...store.services.values()].sort(byHealth).slice(0, 25), ['Stack', 'Runs', 'Ports', 'Changed', ...USAGE]),
          store.services.size > 25 && h('p', {}, h('a', { href: '#/services' }, `All ${number(store.services.size)} services`))),
        h('div', {},
          store.nodes.size > 0 && h('section', {}, h('h2', {}, nodesTitle()), nodeTable(true)),
          h('section', {}, h('h2', {}, 'Latest events'), eventTable('Latest events', store.events.slice(0, 10), true), h('p', {}, h('a', { href: '#/events' }, 'All events'))))),
    ],
  };
}
