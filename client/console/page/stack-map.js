// @ts-check
// Draws a stack: for each service, the routes and ports that lead to it, and the volumes that it mounts.

import { h } from './dom.js';
import { address, state } from './components.js';
import { paged } from './controls.js';
import { icon } from './icons.js';
import { counts } from './services.js';

// Services that are drawn at first: all of most stacks.
const FIRST = 30;

/** @param {string} place @param {string} href @param {{ name: string, health: Health, status: string }} object */
const box = (place, href, { name, health, status }, note = '') => h(`li.${health}`, {}, h('a', { href }, icon(place),
  h('span', {}, h('b', { title: name }, name), h('small', {}, state(health, status), note && ` · ${note}`))));

/** @param {Service[]} services @param {Route[]} routes @param {Volume[]} volumes */
export function stackMap(services, routes, volumes) {
  // They come with those that need attention first.
  const [count, more] = paged('Map', services.length, FIRST, ' services');
  const rows = services.slice(0, count).map((service) => {
    const page = address('services', service.id);
    const ways = [
      ...routes.filter((route) => route.service === service.id).map((route) => box('routes', '#/routes', { ...route, name: route.name.replace(/^\{(.*)\}$/, (_, hosts) => hosts.replaceAll(',', ', ')) || 'invalid label' })),
      ...service.ports.map((port) => box('networks', page, { name: port.replace('->', ' → '), health: service.running ? 'good' : service.health, status: service.running ? 'published port' : 'no task ready' })),
    ];
    const data = volumes.filter((volume) => volume.services.includes(service.name))
      .map((volume) => box('volumes', address('volumes', volume.name), volume, volume.places.map(({ hostname }) => hostname).join(', ')));
    return {
      // Rows keep their places when something breaks.
      order: `${ways.length ? 0 : data.length ? 2 : 1} ${service.name}`,
      row: h('div', { 'data-key': service.id }, h('ul.ways', {}, ways), h('ul.middle', {}, box('services', page, { ...service, status: counts(service) }, service.runs)), h('ul.data', {}, data)),
    };
  });
  return [h('div.map', { 'data-key': 'map' }, h('div.heads', {}, ['Routes and ports', 'Services', 'Volumes'].map((title) => h('small', {}, title))),
    rows.sort((a, b) => a.order.localeCompare(b.order)).map(({ row }) => row)), more];
}
