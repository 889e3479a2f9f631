// Shows the whole cluster at a glance: what is wrong first.

import { h } from './dom.js';
import { store } from './store.js';
import { allClear, problemList } from './problems.js';
import { entries, entryList } from './timeline.js';
import { nodeTable, nodesTitle } from './nodes.js';
import { byHealth, section } from './components.js';
import { serviceTable } from './services.js';
import { clusterUsage } from './stats.js';
import { number, plural } from './format.js';

function spare({ voters, reachable }) {
  const left = reachable - Math.floor(voters / 2) - 1;
  if (left < 0) return 'no majority';
  return left ? `${plural(left, 'failure')} to spare` : 'none to spare';
}

const figure = (href, name, value, note, bar) => h('a.figure', { href }, h('span', {}, name), h('strong', {}, value), h('small', {}, note), bar);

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
    figure('#/services', 'Services', `${healthy}/${services.length}`, stopped ? `healthy, ${number(stopped)} stopped` : 'healthy'),
    figure('#/tasks', 'Tasks', number(running), missing ? `running, ${number(missing)} missing` : 'running'),
    figure('#/nodes', nodesTitle(), `${nodes.filter((node) => node.state === 'ready').length}/${nodes.length}`, 'ready'),
    managers.known && [figure('#/nodes', 'Managers', `${managers.reachable}/${managers.voters}`, spare(managers)), clusterUsage().map((use) => figure('#/nodes', ...use))]);
}

export function overview() {
  const open = store.problems.filter(({ muted }) => !muted);
  const muted = store.problems.length - open.length;
  const recent = entries()?.slice(0, 5) ?? [];
  const all = (place, text) => h('a', { href: `#/${place}` }, text);
  return {
    title: 'Overview',
    content: [
      figures(),
      section(open.length ? plural(open.length, 'problem') : 'Problems', problemList(open.slice(0, 5), true) || allClear(), all('problems', `All problems${muted ? ` (${muted} muted)` : ''}`)),
      h('div.columns', {},
        section('Services', serviceTable('Services', [...store.services.values()].sort(byHealth).slice(0, 12), ['Stack', 'Runs', 'Ports', 'Restarts', 'Message']), all('services', 'All services')),
        h('div', {},
          section(nodesTitle(), store.nodes.size > 0 && nodeTable(true), all('nodes', 'All nodes')),
          section('Recently', recent.length > 0 && entryList(recent, true), all('history', 'The whole week')))),
    ],
  };
}
