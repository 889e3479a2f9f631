// Signs the user in, selects the view from the URL, and redraws it on changes.

import { h, morph } from './dom.js';
import { audit, events } from './history.js';
import { images } from './images.js';
import { header, sidebar } from './navigation.js';
import { problemView, problemsView } from './problems.js';
import { historyView } from './timeline.js';
import { network, networks } from './networks.js';
import { node, nodes } from './nodes.js';
import { visit } from './parameters.js';
import { overview } from './overview.js';
import { onRedraw } from './components.js';
import { responseTimes } from './response-times.js';
import { routes } from './routes.js';
import { file, files } from './secrets.js';
import { service, services } from './services.js';
import { returnFromProvider, signIn } from './sign-in.js';
import { stack, stacks } from './stacks.js';
import { request, follow, hasQuorum, isLive, store } from './store.js';
import { task, tasks } from './tasks.js';
import { volume, volumes } from './volumes.js';
import { clock } from './format.js';

// For each place, the view of all its objects, and of one.
const VIEWS = {
  overview: [overview],
  problems: [problemsView, (...key) => problemView(key.join('/'))],
  history: [historyView],
  stacks: [stacks, stack],
  services: [services, service],
  tasks: [tasks, task],
  routes: [routes, responseTimes],
  volumes: [volumes, volume],
  images: [images],
  secrets: [files('secret'), file('secret')],
  configs: [files('config'), file('config')],
  nodes: [nodes, node],
  networks: [networks, network],
  events: [events],
  audit: [audit],
};
// The page grows stale when no messages arrive. In milliseconds.
const TICK = 1_000;

function decoded(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

// Warns that the data may be stale, and since when.
function banner() {
  if (['connecting', 'out'].includes(store.state) || (isLive() && hasQuorum())) return null;
  const since = store.revision ? ` This is the cluster as it was at ${clock(store.seen)}.` : '';
  const why = store.state === 'broken' ? store.trouble : 'no answer from the cluster';
  return h('p.banner', { role: 'alert', 'data-key': 'banner' }, isLive()
    ? 'The managers have no quorum. Nothing can be changed, and this page may be out of date.'
    : `Not up to date: ${why}${why.endsWith('?') ? '' : '.'}${since} Trying again.`);
}

let drawn = null;

function draw() {
  const [first, ...rest] = location.hash.replace(/^#\/?|\?.*/g, '').split('/').map(decoded);
  const place = Object.hasOwn(VIEWS, first) ? first : 'overview';
  const [all, one] = VIEWS[place];
  document.body.className = store.state === 'out' ? 'out' : isLive() ? '' : 'stale';
  morph(document.querySelector('aside'), sidebar(place));
  morph(document.querySelector('header'), header(place, Boolean(rest[0])));
  let view = { title: 'Loading the cluster…', content: null };
  if (store.state === 'out') view = signIn();
  else if (store.seen) view = rest[0] && one ? one(...rest) : all();
  const main = morph(document.querySelector('main'), h('main', { id: 'main', tabindex: -1 }, banner(),
    h('div.title', { 'data-key': 'title' }, h('h1', { tabindex: -1 }, view.title), view.aside),
    h('div.view', { 'data-key': visit() }, view.content)));
  document.title = [view.title, store.cluster, 'Weft'].filter(Boolean).join(' · ');
  if (drawn !== null && drawn !== visit()) {
    // The view changed: move the focus to its heading, for screen readers and keyboards.
    scrollTo(0, 0);
    (main.querySelector('.open .terminal textarea') ?? main.querySelector('h1')).focus({ preventScroll: true });
  }
  drawn = visit();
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
  await returnFromProvider();
  await follow(scheduleDraw);
}

onRedraw(scheduleDraw);
addEventListener('hashchange', () => (location.hash.startsWith('#sign-in=') ? location.reload() : draw()));
document.querySelector('#skip').addEventListener('click', (event) => {
  event.preventDefault();
  document.querySelector('h1')?.focus();
});
document.addEventListener('visibilitychange', draw);
setInterval(() => isLive() || scheduleDraw(), TICK);
start();
