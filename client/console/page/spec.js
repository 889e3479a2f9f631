// @ts-check
// Shows the spec of a service. Values that may be secret are masked until they are clicked.

import { h } from './dom.js';
import { buttons, empty, masked, section } from './components.js';
import { removeVariable, setVariable } from './repairs.js';
import { MASK, mayReadSecrets } from './store.js';

const VARIABLES = 'Environment';

/** @param {string} entry */
const split = (entry) => entry.split(/=(.*)/s);
/** @param {string} setting @param {string} text */
const shown = (setting, text) => masked(text, setting === VARIABLES ? `${split(text)[0]}=${MASK}` : undefined);

/**
 * What a rollback removes and adds.
 * @param {NonNullable<Spec['rollback']>} rollback
 */
export const changes = (rollback) => (rollback.changes.length
  ? h('dl.settings.changes', {}, rollback.changes.map(({ name, removed, added }) => h('div', {}, h('dt', {}, name),
    h('dd', {}, removed.map((text) => h('del', {}, shown(name, text))), added.map((text) => h('ins', {}, shown(name, text)))))))
  : empty('No setting would change. A restart counts as an update too.'));

/** @param {Service} service @param {Spec} spec */
export function variables(service, spec) {
  const entries = spec.settings.find(({ name }) => name === VARIABLES)?.values.map(({ text }) => split(text)) ?? [];
  const rows = entries.map(([name, value = '']) => h('div', { 'data-key': name }, h('dt', {}, h('code', {}, name)), h('dd', {}, h('code', {}, value && masked(value, MASK))),
    buttons(service, [['Change', () => setVariable(service, name, value)], ['Remove', () => removeVariable(service, name)]])));
  return section('Environment variables', rows.length ? h('dl.settings.variables', {}, rows) : empty('It has none.'), buttons(service, [['Add', setVariable]]));
}

/** @param {Spec} spec */
export function settings(spec) {
  /** @param {Setting} setting */
  const row = ({ name, values }) => h('div', {}, h('dt', {}, name), h('dd', {}, values.map(({ text, link }) => {
    const content = shown(name, text);
    const isLinked = link && content === text && (mayReadSecrets() || !/^(secrets|configs)\//.test(link));
    return h('code', {}, isLinked ? h('a', { href: `#/${link}` }, text) : content);
  })));
  return [
    spec.rollback && section('What a rollback would change', changes(spec.rollback)),
    [...new Set(spec.settings.map(({ group }) => group))].map((title) => section(title, h('dl.settings', {}, spec.settings.filter(({ group }) => group === title).map(row)))),
  ];
}
