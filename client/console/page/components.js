// Components that several views share: states, tables, tabs, links.

import { h, morph } from './dom.js';
import { mayChange, store, withoutPasswords } from './store.js';
import { ago, capitalized, clock, number } from './format.js';
import { collator } from './tables.js';

export { choice, chosen, filter, paged } from './controls.js';
export { onRedraw, refresh } from './dom.js';
export { missing } from './missing.js';
export { empty, list, table } from './tables.js';

// Tables shorten longer names of other objects.
const LONG_NAME = 18;

const RANK = { bad: 0, warning: 1, working: 2, good: 3, past: 4 };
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

// Progress of a rolling update.
export const progress = (service) => h('div.progress', {},
  h('progress', { max: Math.max(service.wanted, 1), value: service.update.done, 'aria-label': `Update of ${service.name}` }),
  h('span', {}, `${service.update.done} of ${service.wanted} tasks`));
