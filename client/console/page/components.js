// Components that several views share: states, tables, tabs, links.

import { h, morph } from './dom.js';
import { mayChange, store, withoutPasswords } from './store.js';
import { ago, capitalized, clock, number } from './format.js';

const PAGE = 100;
// Tables shorten longer names of other objects.
const LONG_NAME = 18;
// How many rows of each table are shown, its order, and the text in its filter.
const shown = new Map();
const orders = new Map();
const typed = new Map();
let redraw = () => {};

export const onRedraw = (draw) => { redraw = draw; };
export const refresh = () => redraw();

const RANK = { bad: 0, warning: 1, working: 2, good: 3, past: 4 };
const collator = new Intl.Collator('en', { numeric: true });
export const rank = (row) => RANK[row.health];
export const byName = (a, b) => collator.compare(a.name, b.name);
export const byHealth = (a, b) => rank(a) - rank(b) || byName(a, b);

// A state as text. Its color is only a redundant cue.
export const state = (health, text) => h(`span.state.${health}`, {}, text);
export const time = (at) => h('time', { datetime: new Date(at).toISOString(), title: clock(at) }, ago(at));

export const nodeName = (id) => store.nodes.get(id)?.name ?? (id ? id.slice(0, 12) : '');
export const address = (place, id, tab) => `#/${place}/${encodeURIComponent(id)}${tab ? `/${tab}` : ''}`;
export const link = (kind, id, name, tab) => h('a', { href: address(kind, id, tab), title: name.length > LONG_NAME && name }, name);
export const stackLink = (name) => name && link('stacks', name, name);
export const serviceLink = (id) => link('services', id, store.services.get(id)?.name ?? id.slice(0, 12));
export const nodeLink = (id, name) => (store.nodes.has(id) ? link('nodes', id, nodeName(id)) : name ?? h('span.quiet', {}, nodeName(id) || 'no node yet'));
export const networkLink = (id) => link('networks', id, store.networks.get(id)?.name ?? id.slice(0, 12));

export const facts = (pairs) => h('dl.facts', {}, pairs
  .filter(([, value]) => value !== '' && value !== null && value !== undefined && value !== false && !(Array.isArray(value) && !value.length))
  .map(([name, value]) => h('div', {}, h('dt', {}, name), h('dd', {}, value))));

export const joined = (items, limit = Infinity) => items.slice(0, limit).flatMap((item, index) => (index ? [', ', item] : [item]))
  .concat(items.length > limit ? ` and ${number(items.length - limit)} more` : []);

// Links to services by their names.
export const serviceLinks = (names, limit = 5) => joined(names.map((name, index) => {
  const found = index < limit && [...store.services.values()].find((service) => service.name === name);
  return found ? serviceLink(found.id) : name;
}), limit);

// The start of a message, which the object's own page has in full.
export const excerpt = (text, content) => text && h('span.excerpt', { title: text }, content ?? prose(text));
export const pairs = (texts) => texts.length > 0 && h('ul', {}, texts.map((text) => h('li', {}, h('code', {}, masked(text)))));
export const empty = (text) => h('p.empty', {}, text);
export const missing = (title, more) => ({ title, content: empty([`This ${title.toLowerCase()} does not exist, or was removed. `, more]) });

const DANGEROUS = ['Remove', 'Stop', 'Drain', 'Restore'];

// Buttons that open dialogs about an object, as [text, open]. Viewers get none.
export const buttons = (object, actions, first) => mayChange() && h('span.buttons', {}, first, actions.filter(Boolean)
  .map(([text, open]) => h(DANGEROUS.includes(text) ? 'button.risky' : 'button', { type: 'button', 'data-key': text, onclick: () => open(object) }, `${text}…`)));

// Lines break between the words of a command, rather than at the dashes of an option.
const words = (text) => h('code.words', {}, text.split(/( )/).map((word) => (word === ' ' ? word : h('span', {}, word))));

// The value of an option stays as it is.
const withLocalTimes = (text) => text.replace(/(--\w+ )?\d{4}-\d\d-\d\dT[\d:.]+Z/g, (at, option) => (option || !Date.parse(at) ? at : clock(Date.parse(at))));

// A manager's message, in which commands are in backticks.
export const prose = (text) => text.split(/`(weft [^`]+)`/).map((part, index) => (index % 2 ? words(part) : withLocalTimes(part)));

// A command to copy.
export const command = (text) => h('span.command', {}, words(text), h('button.small', {
  type: 'button',
  'aria-label': `Copy ${text}`,
  onclick: async (event) => {
    const button = event.currentTarget;
    await navigator.clipboard.writeText(text);
    button.textContent = 'Copied';
    setTimeout(() => { button.textContent = 'Copy'; }, 1500);
  },
}, 'Copy'));

export const problemHealth = ({ grade, muted }) => (grade === 'problem' && !muted ? 'bad' : 'warning');
export const problemsOf = (kind, name) => store.problems.filter((problem) => problem.kind === kind && problem.name === name);
export const problemAddress = (key) => `#/problems/${key.split('/').map(encodeURIComponent).join('/')}`;

// A section without content is left out.
export const section = (title, content, aside) => content && h('section', { 'data-key': title }, h('div.heading', {}, h('h2', {}, title), aside), content);

// The views of an object. The first one has no name in the address.
export const tabs = (place, id, current, names) => h('nav.tabs', { 'aria-label': 'Views of the object', 'data-key': 'tabs' }, names.map((name, index) => h('a', {
  href: address(place, id, index ? name : ''), 'aria-current': (name === current || (!index && !names.includes(current))) && 'page',
}, capitalized(name))));

// Text that is not in the page until it is clicked, and again after leaving the view.
const revealed = new Set();
addEventListener('hashchange', () => revealed.clear());
export function masked(text, hidden = withoutPasswords(text)) {
  if (hidden === text) return text;
  const toggle = ({ currentTarget }) => {
    if (!revealed.delete(text)) revealed.add(text);
    morph(currentTarget.parentNode, masked(text, hidden));
  };
  return h('span.masked', {}, revealed.has(text) ? text : hidden, h('button.small', { type: 'button', onclick: toggle }, revealed.has(text) ? 'Hide' : 'Show'));
}

// How many rows of a list are shown, and the button for more.
export function paged(label, total, first = PAGE, noun = '') {
  const count = shown.get(label) ?? first;
  return [count, total > count && h('button.more', { type: 'button', onclick: () => { shown.set(label, count + PAGE); redraw(); } },
    `Show ${number(Math.min(PAGE, total - count))} more of ${number(total)}${noun}`)];
}

// Progress of a rolling update.
export const progress = (service) => h('div.progress', {},
  h('progress', { max: Math.max(service.wanted, 1), value: service.update.done, 'aria-label': `Update of ${service.name}` }),
  h('span', {}, `${service.update.done} of ${service.wanted} tasks`));

function sorted(rows, { by }, sign) {
  const compare = (a, b) => (typeof a === 'string' ? collator.compare(a, b) : (a > b) - (a < b));
  return rows.map((row) => [typeof by === 'string' ? row[by] : by(row), row]).sort(([a], [b]) => sign * compare(a, b)).map(([, row]) => row);
}

// Sorts by a column, then the other way, then as at first. Quantities start with the largest.
function sortBy(label, { name, kind = '' }) {
  const order = orders.get(label);
  const sign = /number|amount/.test(kind) ? -1 : 1;
  orders.set(label, order?.name !== name ? { name, sign } : order.sign === sign ? { name, sign: -sign } : undefined);
  redraw();
}

// A table with the `first` rows, and a button for more. Columns: { name, cell, kind, by }, where `by` is the field or
// function to sort by. On narrow screens `wide` ones are left out, and `note` and `line` ones get a line of their own.
export function table({ label, columns: all, without = [], rows: given, empty: none, first }) {
  if (!given.length) return empty(none);
  const columns = all.filter((column) => !without.includes(column.name) && (column.kind !== 'note' || given.some(column.cell)));
  const [count, more] = paged(label, given.length, first);
  const order = orders.get(label);
  const sorting = columns.find((column) => column.by && column.name === order?.name);
  const rows = sorting ? sorted(given, sorting, order.sign) : given;
  const head = (column) => h(`th.${column.kind ?? 'plain'}`, { role: 'columnheader', scope: 'col', 'aria-sort': column === sorting && (order.sign > 0 ? 'ascending' : 'descending') },
    column.by ? h('button', { type: 'button', onclick: () => sortBy(label, column) }, column.name) : column.name);
  const cell = (row) => (column) => {
    const content = column.cell(row);
    const none = !content || content.length === 0;
    return h(`td.${column.kind ?? 'plain'}${none ? '.none' : ''}`, { role: 'cell' }, content);
  };
  return h('div.table', { 'data-key': label },
    h('table', { role: 'table', 'aria-label': label, 'aria-rowcount': rows.length + 1 },
      h('thead', { role: 'rowgroup' }, h('tr', { role: 'row' }, columns.map(head))),
      h('tbody', { role: 'rowgroup' }, rows.slice(0, count).map((row) => h(`tr.${row.health ?? 'plain'}`, { role: 'row', 'data-key': row.key ?? row.id }, columns.map(cell(row)))))),
    more);
}

// A table with a filter, whose words must all be in the `text` of a row.
export function list({ filter: hint, text, controls, ...options }) {
  const { label, columns, rows: all } = options;
  if (!all.length && !controls) return table(options);
  const words = filterText(hint).split(/\s+/).filter(Boolean);
  const matches = (row) => {
    const own = text(row).flat().join(' ').toLowerCase();
    return words.every((word) => own.includes(word));
  };
  const rows = words.length ? all.filter(matches) : all;
  // Narrow tables have no headers to click.
  const menu = h('select.narrow', { 'aria-label': `Order of ${label}`, onchange: (event) => { orders.set(label, { name: event.target.value, sign: 1 }); redraw(); } },
    h('option', { value: '' }, 'Sort'),
    columns.filter((column) => column.by && !options.without?.includes(column.name)).map(({ name }) => h('option', { value: name, selected: name === orders.get(label)?.name }, name)));
  return h('div', { 'data-key': hint },
    h('div.bar', {}, filter(hint), menu, controls, h('span.quiet.count', { role: 'status' }, words.length ? `${number(rows.length)} of ${number(all.length)}` : `${number(all.length)} in all`)),
    table({ ...options, rows, empty: all.length ? 'Nothing matches the filter.' : options.empty }));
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
