// @ts-check
// Shows the spec of a service. Values that may be secret are masked until they are clicked, and viewers get none.

import { h } from './dom.js';
import { buttons, empty, link, masked, section } from './components.js';
import { removeVariable, setVariable } from './repairs.js';
import { MASK, mayReadSecrets, mayReadValues } from './store.js';

const VARIABLES = 'Environment';
const hidden = () => h('span.quiet', {}, 'hidden from viewers');

/** @param {string} entry */
const split = (entry) => entry.split(/=(.*)/s);
/** @param {string} setting @param {string} text */
function shown(setting, text) {
  if (setting !== VARIABLES) return masked(text);
  const [name] = split(text);
  return mayReadValues() ? masked(text, `${name}=${MASK}`) : [`${name}=`, hidden()];
}

/**
 * What a rollback removes and adds.
 * @param {NonNullable<Spec['rollback']>} rollback
 */
export function changes(rollback) {
  const listed = rollback.changes.length > 0 && h('dl.settings.changes', {}, rollback.changes.map(({ name, removed, added }) => h('div', {}, h('dt', {}, name),
    h('dd', {}, removed.map((text) => h('del', {}, shown(name, text))), added.map((text) => h('ins', {}, shown(name, text)))))));
  if (!mayReadValues()) return [listed, empty('Changes of values and arguments are hidden from viewers.')];
  return listed || empty('No setting would change. A restart counts as an update too.');
}

/** @param {SecretVariable} secret */
const secretLink = ({ id, name }) => h('small', {}, ' with the secret ', link('secrets', id, name));

/** @param {Service} service @param {Spec} spec @param {string[]} entry */
function variable(service, spec, [name, value = '']) {
  const secrets = spec.secret_variables.filter(({ reference }) => value.includes(reference));
  return h('div', { 'data-key': name }, h('dt', {}, h('code', {}, name)),
    h('dd', {}, mayReadValues() ? [h('code', {}, value && masked(value, MASK)), secrets.map(secretLink)] : hidden()),
    buttons(service, [['Change', () => setVariable(service, name, spec.secret_variables)], ['Remove', () => removeVariable(service, name)]]));
}

/** @param {Service} service @param {Spec} spec */
export function variables(service, spec) {
  const entries = spec.settings.find(({ name }) => name === VARIABLES)?.values.map(({ text }) => split(text)) ?? [];
  const rows = entries.map((entry) => variable(service, spec, entry));
  return section('Environment variables', rows.length ? h('dl.settings.variables', {}, rows) : empty('It has none.'), buttons(service, [['Add', setVariable]]));
}

/** @param {Spec} spec */
export function settings(spec) {
  /** @param {Setting} setting */
  const row = ({ name, values }) => h('div', {}, h('dt', {}, name), h('dd', {}, values.map(({ text, link: page }) => {
    const content = shown(name, text);
    const isLinked = page && content === text && (mayReadSecrets() || !/^(secrets|configs)\//.test(page));
    return h('code', {}, isLinked ? h('a', { href: `#/${page}` }, text) : content);
  })));
  return [
    spec.rollback && section('What a rollback would change', changes(spec.rollback)),
    [...new Set(spec.settings.map(({ group }) => group))].map((title) => section(title, h('dl.settings', {}, spec.settings.filter(({ group }) => group === title).map(row)))),
  ];
}
