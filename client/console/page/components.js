// Components that several views share: states, tables, problems, links.

import { h } from './dom.js';
import { store } from './store.js';
import { ago, clock, number } from './format.js';

const PAGE = 100;
// How many rows of each table are shown, and the text in its filter.
const shown = new Map();
const typed = new Map();
let redraw = () => {};

export const onRedraw = (draw) => { redraw = draw; };
export const refresh = () => redraw();

const RANK = { bad: 0, working: 1, good: 2, past: 3 };
export const byHealth = (a, b) => RANK[a.health] - RANK[b.health] || a.name.localeCompare(b.name, 'en', { numeric: true });

// A state as text. Its color is only a redundant cue.
export const state = (health, text) => h(`span.state.${health}`, {}, text);
export const time = (at) => h('time', { datetime: new Date(at).toISOString(), title: clock(at) }, ago(at));

export const nodeName = (id) => store.nodes.get(id)?.name ?? (id ? id.slice(0, 12) : '');
export const link = (kind, id, name) => h('a', { href: `#/${kind}/${id}` }, name);
export const serviceLink = (id) => link('services', id, store.services.get(id)?.name ?? id.slice(0, 12));
export const nodeLink = (id) => (store.nodes.has(id) ? link('nodes', id, nodeName(id)) : h('span.quiet', {}, nodeName(id) || 'no node yet'));
export const networkLink = (id) => link('networks', id, store.networks.get(id)?.name ?? id.slice(0, 12));

export const facts = (pairs) => h('dl.facts', {}, pairs
  .filter(([, value]) => value !== '' && value !== null && value !== undefined && value !== false && !(Array.isArray(value) && !value.length))
  .map(([name, value]) => h('div', {}, h('dt', {}, name), h('dd', {}, value))));

export const joined = (items) => items.flatMap((item, index) => (index ? [', ', item] : [item]));

// A command to copy.
export const command = (text) => h('span.command', {}, h('code', {}, text), h('button.small', {
  type: 'button',
  'aria-label': `Copy ${text}`,
  onclick: async (event) => {
    const button = event.currentTarget;
    await navigator.clipboard.writeText(text);
    button.textContent = 'Copied';
    setTimeout(() => { button.textContent = 'Copy'; }, 1500);
  },
}, 'Copy'));

const PLACES = { node: 'nodes', service: 'services' };

export const problems = (list) => h('ul.problems', {}, list.map((problem) => h(`li.${problem.grade}`, { 'data-key': problem.kind + problem.id },
  h('h3', {}, PLACES[problem.kind] && problem.id ? link(PLACES[problem.kind], problem.id, problem.title) : problem.title),
  problem.why && h('p', {}, problem.why),
  h('p.remedy', {}, problem.remedy, ' ', problem.command && command(problem.command)))));

// Progress of a rolling update.
export const progress = (service) => h('div.progress', {},
  h('progress', { max: Math.max(service.wanted, 1), value: service.update.done, 'aria-label': `Update of ${service.name}` }),
  h('span', {}, `${service.update.done} of ${service.wanted} tasks`));

// A table with the first rows, and a button for more. Columns: { name, cell, kind }; on narrow screens `wide`
// ones are left out, and `note` ones get a line of their own.
export function table({ label, columns, rows, empty }) {
  if (!rows.length) return h('p.quiet', {}, empty);
  const count = shown.get(label) ?? PAGE;
  const cell = (row) => (column) => {
    const content = column.cell(row);
    const none = content === '' || content === null || content === undefined;
    return h(`td.${column.kind ?? 'plain'}${none ? '.none' : ''}`, { role: 'cell' }, content);
  };
  return h('div.table', { 'data-key': label },
    h('table', { role: 'table', 'aria-label': label, 'aria-rowcount': rows.length + 1 },
      h('thead', { role: 'rowgroup' }, h('tr', { role: 'row' }, columns.map((column) => h(`th.${column.kind ?? 'plain'}`, { role: 'columnheader', scope: 'col' }, column.name)))),
      h('tbody', { role: 'rowgroup' }, rows.slice(0, count).map((row) => h(`tr.${row.health ?? 'plain'}`, { role: 'row', 'data-key': row.key ?? row.id }, columns.map(cell(row)))))),
    rows.length > count && h('button', { type: 'button', onclick: () => { shown.set(label, count + PAGE); redraw(); } },
      `Show ${number(Math.min(PAGE, rows.length - count))} more of ${number(rows.length)}`));
}

// A field that filters a list, and the text in it.
export const filterText = (label) => (typed.get(label) ?? '').trim().toLowerCase();
export const filter = (label) => h('input.filter', {
  type: 'search',
  placeholder: label,
  'aria-label': label,
  value: typed.get(label) ?? '',
  oninput: (event) => { typed.set(label, event.target.value); redraw(); },
});

// A group of mutually exclusive buttons.
export const choice = (label, options) => {
  const chosen = typed.get(label) ?? options[0][0];
  return h('div.choice', { role: 'group', 'aria-label': label }, options.map(([value, text]) => h('button', {
    type: 'button',
    'aria-pressed': String(value === chosen),
    onclick: () => { typed.set(label, value); redraw(); },
  }, text)));
};
export const chosen = (label, first) => typed.get(label) ?? first;
