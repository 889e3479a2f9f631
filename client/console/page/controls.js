// @ts-check
// Filters, choices and the button for more rows. Each keeps its state in a parameter of the address.

import { h } from './dom.js';
import { number } from './format.js';
import { numberParameter, parameter, setParameters, whenTyped } from './parameters.js';

const PAGE = 100;

/**
 * The parameter of what has this label, as in `all-services.sort`.
 * @param {string} label
 */
export const parameterName = (label, part = '') => label.toLowerCase().replaceAll(' ', '-') + (part && `.${part}`);

/**
 * A field that filters a list.
 * @param {string} hint
 */
export const filter = (hint, name = 'filter') => h('input.filter', {
  type: 'search',
  placeholder: hint,
  'aria-label': hint,
  value: parameter(name),
  ...whenTyped((text) => setParameters({ [name]: text })),
});

/**
 * The rows whose `text` has all words of a filter.
 * @template Row @param {Row[]} rows @param {(row: Row) => unknown[]} text
 */
export function matching(rows, text, name = 'filter') {
  const words = parameter(name).toLowerCase().split(/\s+/).filter(Boolean);
  if (!words.length) return rows;
  return rows.filter((row) => {
    const own = text(row).flat().join(' ').toLowerCase();
    return words.every((word) => own.includes(word));
  });
}

/**
 * The value of a choice: that of the first option, unless the address names another one.
 * @template Value @param {string} label @param {[Value, string][]} options
 */
export const chosen = (label, options) => (options.find(([value]) => String(value) === parameter(parameterName(label))) ?? options[0])[0];

/**
 * A group of mutually exclusive buttons.
 * @param {string} label @param {[string | number, string][]} options Values and their texts.
 */
export const choice = (label, options) => h('div.choice', { role: 'group', 'aria-label': label }, options.map(([value, text], index) => h('button', {
  type: 'button',
  'aria-pressed': String(value === chosen(label, options)),
  onclick: () => setParameters({ [parameterName(label)]: index ? String(value) : '' }),
}, text)));

/**
 * How many rows of a list are shown, and the button for more.
 * @param {string} label @param {number} total @returns {[number, unknown]}
 */
export function paged(label, total, first = PAGE, noun = '') {
  const name = parameterName(label, 'rows');
  const count = numberParameter(name) || first;
  return [count, total > count && h('button.more', { type: 'button', onclick: () => setParameters({ [name]: count + PAGE }) },
    `Show ${number(Math.min(PAGE, total - count))} more of ${number(total)}${noun}`)];
}
