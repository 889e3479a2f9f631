// @ts-check
// Finds any object by a part of its name, ID, image, port or address.

import { h } from './dom.js';
import { address } from './components.js';
import { showDialog } from './dialog.js';
import { icon } from './icons.js';
import { mayReadSecrets, request, store } from './store.js';

const MAX_RESULTS = 12;

/** @typedef {{ place: string, name: string, href: string, text: string }} Item */

/** @param {string} place @param {Named} object @returns {Item} */
const item = (place, { id, name }, more = '') => ({ place, name, href: address(place, id), text: `${name} ${more}`.toLowerCase() });

function streamed() {
  const services = [...store.services.values()];
  return [
    ...[...new Set(services.map(({ stack }) => stack))].filter(Boolean).map((name) => item('stacks', { id: name, name })),
    ...services.map((service) => item('services', service, [service.runs, ...service.ports].join(' '))),
    ...[...store.nodes.values()].map((node) => item('nodes', node, node.address)),
    ...[...store.networks.values()].map((network) => item('networks', network)),
    ...[...store.tasks.values()].filter(({ health }) => health !== 'past').map((task) => item('tasks', task)),
  ];
}

/** @param {string} place @returns {Promise<Item[]>} */
async function fetched(place) {
  const listed = await request(`/api/${place}`);
  if (place === 'routes') return listed.routes.map((/** @type {Route} */ route) => ({ ...item('services', { id: route.service, name: route.address }), place }));
  if (place === 'images') return listed.stored.map((/** @type {Named} */ { name }) => item(place, { id: '', name }));
  return listed.map((/** @type {Named} */ { name }) => item(place, { id: name, name }));
}

export function openSearch() {
  if (document.querySelector('dialog') || !store.revision) return;
  const items = streamed();
  const results = h('div.results', { onclick: () => dialog.close() });
  const gaps = h('p.quiet');
  const draw = () => {
    /** @type {string} */
    const text = input.value.trim().toLowerCase();
    /** @param {Item} one */
    const order = (one) => (one.name.toLowerCase() === text ? 0 : one.place === 'tasks' ? 2 : 1);
    const found = items.filter((one) => text.split(/\s+/).every((word) => one.text.includes(word)) || (text.length > 3 && one.href.startsWith(address(one.place, text))));
    const links = found.sort((a, b) => order(a) - order(b)).slice(0, MAX_RESULTS)
      .map(({ place, name, href }) => h('a', { href }, icon(place), h('span', {}, name), h('small', {}, place.slice(0, -1))));
    results.replaceChildren(...links.length ? links : [h('p.quiet', {}, 'Nothing matches.')]);
  };
  /** @param {KeyboardEvent} event */
  const press = (event) => {
    const stops = [input, ...results.querySelectorAll('a')];
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step) stops[stops.indexOf(event.target) + step]?.focus();
    else if (event.key === 'Enter' && event.target === input) stops[1]?.click();
    else return;
    event.preventDefault();
  };
  const input = h('input', { placeholder: 'Name, ID, image, port or address', 'aria-label': 'Search', autocapitalize: 'off', spellcheck: 'false', oninput: draw });
  const dialog = h('dialog.search', { 'aria-label': 'Search', onkeydown: press, onclick: (/** @type {Event} */ { target }) => { if (target === dialog) dialog.close(); } }, input, results, gaps);
  draw();
  showDialog(dialog);
  for (const place of ['routes', 'volumes', 'images', ...mayReadSecrets() ? ['secrets', 'configs'] : []]) {
    fetched(place).then((more) => { items.push(...more); draw(); }, () => gaps.append(`Cannot search ${place}. `));
  }
}

addEventListener('keydown', (event) => {
  const isTyping = event.target instanceof Element && event.target.closest('input, textarea, select, .terminal');
  if (isTyping || !(event.key === '/' || (event.key === 'k' && (event.ctrlKey || event.metaKey)))) return;
  event.preventDefault();
  openSearch();
});
