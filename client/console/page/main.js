// Signs the user in, selects the view from the URL, and redraws it on changes.

import './logs.js';
import { h, morph } from './dom.js';
import { audit, events } from './history.js';
import { images } from './images.js';
import { network, networks } from './networks.js';
import { node, nodes } from './nodes.js';
import { overview } from './overview.js';
import { onRedraw } from './components.js';
import { routes } from './routes.js';
import { file, files } from './secrets.js';
import { service, services } from './services.js';
import { signIn } from './sign-in.js';
import { stack, stacks } from './stacks.js';
import { request, follow, mayAudit, mayReadSecrets, store } from './store.js';
import { task, tasks } from './tasks.js';
import { volume, volumes } from './volumes.js';
import { clock } from './format.js';

const VIEWS = [
  ['', 'Overview', overview],
  ['stacks', 'Stacks', stacks, stack],
  ['services', 'Services', services, service],
  ['tasks', 'Tasks', tasks, task],
  ['routes', 'Routes', routes],
  ['volumes', 'Volumes', volumes, volume],
  ['images', 'Images', images],
  ['secrets', 'Secrets', files('secret'), file('secret')],
  ['configs', 'Configs', files('config'), file('config')],
  ['nodes', 'Nodes', nodes, node],
  ['networks', 'Networks', networks, network],
  ['events', 'Events', events],
  ['audit', 'Audit', audit],
];
// Who is offered a view, if not everyone is.
const OFFERED = { audit: mayAudit, nodes: () => !store.me.stack, secrets: mayReadSecrets, configs: mayReadSecrets };
// Relative times change even when no messages arrive.
const TICK = 5_000;

const route = () => location.hash.replace(/^#\/?/, '').split('/');

function connection() {
  const { state, managers } = store;
  if (state === 'live' && managers.known && !managers.leader) return ['bad', 'No leader'];
  return { live: ['good', 'Live'], connecting: ['working', 'Connecting'], broken: ['bad', 'Reconnecting'], out: ['past', 'Signed out'] }[state];
}

async function signOut() {
  await request('/api/sign-out', '').catch(() => {});
  location.reload();
}

function header(place) {
  const [health, text] = connection();
  const shown = VIEWS.filter(([path]) => OFFERED[path]?.() ?? true);
  const { name, role, stack: own } = store.me;
  const permissions = [role, own && `of stack ${own}`].filter(Boolean).join(' ');
  return h('header', {},
    h('a.brand', { href: '#/' }, 'Weft'),
    store.state !== 'out' && h('nav', { 'aria-label': 'Views' }, shown.map(([path, title]) => h('a', { href: `#/${path}`, 'aria-current': path === place && 'page' }, title))),
    h('div.who', {},
      h(`span.state.${health}`, { role: 'status' }, text),
      name && store.state !== 'out' && h('details', { 'data-key': 'me' }, h('summary', {}, name), h('div', {}, h('p', {}, `You are ${permissions || 'signed in'}.`), h('button', { type: 'button', onclick: signOut }, 'Sign out')))));
}

// Warns that the data may be stale, and since when.
function banner() {
  if (store.state !== 'broken') return null;
  const since = store.revision ? ` This is the cluster as it was at ${clock(store.seen)}.` : '';
  return h('p.banner', { role: 'alert', 'data-key': 'banner' }, `Not up to date: ${store.trouble}.${since} Trying again.`);
}

let drawn = null;

function draw() {
  const [place, id, tab] = route();
  const [, , all, one] = VIEWS.find(([path]) => path === place) ?? VIEWS[0];
  const started = store.state !== 'connecting' && (store.state === 'live' || store.revision > 0);
  let view = { title: 'Loading the cluster…', content: null };
  if (store.state === 'out') view = signIn();
  else if (started) view = id && one ? one(decodeURIComponent(id), tab) : all();
  morph(document.querySelector('header'), header(place));
  const main = morph(document.querySelector('main'), h('main', { id: 'main', tabindex: -1 }, banner(),
    h('div.title', { 'data-key': 'title' }, h('h1', { tabindex: -1 }, view.title), view.aside),
    h('div', { 'data-key': location.hash }, view.content)));
  document.title = view.title === 'Overview' ? 'Weft' : `${view.title} · Weft`;
  if (drawn !== null && drawn !== location.hash) {
    // The view changed: move the focus to its heading, for screen readers and keyboards.
    scrollTo(0, 0);
    main.querySelector('h1').focus({ preventScroll: true });
  }
  drawn = location.hash;
}

// Coalesces bursts of changes into one redraw.
let due = false;
function scheduleDraw() {
  if (due) return;
  due = true;
  const run = () => { due = false; draw(); };
  // Hidden pages get no animation frames.
  if (document.hidden) setTimeout(run, 1_000);
  else requestAnimationFrame(run);
}

async function start() {
  const code = /^#sign-in=(\w+)$/.exec(location.hash)?.[1];
  if (code) {
    // Keep the one-time code out of the browser's history.
    history.replaceState(null, '', '/#/');
    try {
      await request('/api/sign-in', code);
    } catch (error) {
      store.trouble = error.message;
    }
  }
  await follow(scheduleDraw);
}

onRedraw(scheduleDraw);
addEventListener('hashchange', () => (location.hash.startsWith('#sign-in=') ? location.reload() : draw()));
document.querySelector('#skip').addEventListener('click', (event) => {
  event.preventDefault();
  document.querySelector('h1')?.focus();
});
document.addEventListener('visibilitychange', scheduleDraw);
setInterval(scheduleDraw, TICK);
start();
