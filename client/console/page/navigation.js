// @ts-check
// The frame around every view: the side navigation, which is a drawer on phones, and the top bar.

import { h } from './dom.js';
import { refresh } from './components.js';
import { icon } from './icons.js';
import { openSearch } from './search.js';
import { askForAccount } from './sign-in.js';
import { hasQuorum, isLive, mayAudit, mayReadSecrets, request, store } from './store.js';
import { capitalized } from './format.js';

const GROUPS = Object.entries({
  '': ['overview', 'problems', 'history'],
  Applications: ['stacks', 'services', 'tasks', 'routes'],
  Data: ['volumes', 'images', 'secrets', 'configs'],
  Cluster: ['nodes', 'networks', 'events', 'audit'],
});
/** @type {Record<string, () => boolean>} Who is offered a view, if not everyone is. */
const OFFERED = { audit: mayAudit, nodes: () => !store.me.stack, secrets: mayReadSecrets, configs: mayReadSecrets };
let isOpen = false;

/** @param {boolean} open */
function setDrawer(open) {
  isOpen = open;
  refresh();
}
addEventListener('keydown', ({ key }) => key === 'Escape' && setDrawer(false));

function connection() {
  if (store.state === 'connecting') return ['working', 'Connecting'];
  if (!isLive()) return ['bad', 'Reconnecting'];
  return hasQuorum() ? ['good', 'Live'] : ['bad', 'No quorum'];
}

async function signOut() {
  askForAccount();
  await request('/api/sign-out', '').catch(() => {});
  location.reload();
}

function badge() {
  const open = store.problems.filter(({ muted }) => !muted);
  return open.length > 0 && h(`span.badge.${open.some(({ grade }) => grade === 'problem') ? 'bad' : 'warning'}`, {}, String(open.length));
}

/** @param {string} current */
export function sidebar(current) {
  const { name, role, stack } = store.me;
  /** @param {string} place */
  const item = (place) => (OFFERED[place]?.() ?? true) && h('a', { href: `#/${place === 'overview' ? '' : place}`, 'aria-current': place === current && 'page' },
    icon(place), capitalized(place), place === 'problems' && badge());
  return h(isOpen ? 'aside.open' : 'aside', { onclick: () => setDrawer(false) }, h('div', {},
    h('a.brand', { href: '#/' }, h('img', { src: '/icon.svg', alt: '' }), h('span', {}, h('strong', {}, store.cluster || 'Weft'), store.cluster && h('small', {}, 'Weft cluster'))),
    h('nav', { 'aria-label': 'Views' }, GROUPS.map(([title, places]) => [title && h('p', {}, title), places.map(item)])),
    name && h('div.who', {}, h('span', {}, h('strong', { title: name }, name), h('small', {}, role, stack && ` of ${stack}`)),
      h('button.small', { type: 'button', onclick: signOut }, 'Sign out'))));
}

/** @param {string} place @param {boolean} isObject */
export function header(place, isObject) {
  const [health, text] = connection();
  return h('header', {},
    h('button.menu', { type: 'button', 'aria-label': 'Menu', 'aria-expanded': String(isOpen), onclick: () => setDrawer(!isOpen) }, icon('menu'), badge()),
    h('nav.crumbs', { 'aria-label': 'Breadcrumbs' }, h('a', { href: '#/' }, store.cluster || 'Weft'), h(isObject ? 'a' : 'span', { href: isObject && `#/${place}` }, capitalized(place))),
    h('button.find', { type: 'button', 'aria-label': 'Search', onclick: openSearch }, icon('search'), h('span', {}, 'Search the cluster'), h('kbd', {}, '/')),
    h(`span.state.${health}`, { role: 'status' }, text));
}
