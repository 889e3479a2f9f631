// @ts-check
// Draws tables that can be sorted, and lists, which are tables with a filter.

import { h } from './dom.js';
import { filter, matching, paged, parameterName } from './controls.js';
import { number } from './format.js';
import { parameter, setParameters } from './parameters.js';

/**
 * `by` is the field or function to sort by. On narrow screens `wide` columns are left out, and `note` and `line` ones get
 * a line of their own.
 * @typedef {{ name: string, kind?: string, by?: string | ((row: any) => unknown), cell: (row: any) => any }} Column
 * @typedef {{ label: string, columns: Column[], without?: string[], rows: any[], empty?: unknown, first?: number }} Table
 */

export const collator = new Intl.Collator('en', { numeric: true });

/** @param {unknown} text */
export const empty = (text) => h('p.empty', {}, text);

// An order is the name of a column, with a minus before it if it is reversed.
/** @param {string} label */
const orderOf = (label) => parameter(parameterName(label, 'sort'));
/** @param {string} label @param {string} order */
const setOrder = (label, order) => setParameters({ [parameterName(label, 'sort')]: order });
/** @param {Column} column */
const orders = ({ name, by }) => (by ? [name, `-${name}`] : []);

/**
 * Quantities start with the largest.
 * @param {Column} column @param {string} order
 */
const isDescending = ({ name, kind = '' }, order) => /number|amount/.test(kind) === (order === name);

/** @param {any[]} rows @param {Column} column @param {string} order */
function sorted(rows, column, order) {
  const { by } = column;
  const sign = isDescending(column, order) ? -1 : 1;
  /** @type {(a: any, b: any) => number} */
  const compare = (a, b) => (typeof a === 'string' ? collator.compare(a, b) : Number(a > b) - Number(a < b));
  return rows.map((row) => [typeof by === 'string' ? row[by] : by?.(row), row]).sort(([a], [b]) => sign * compare(a, b)).map(([, row]) => row);
}

/**
 * Clicks sort by the column, then the other way, then as at first.
 * @param {string} label @param {Column} column
 */
function head(label, column) {
  const [order, own] = [orderOf(label), orders(column)];
  const direction = own.includes(order) && (isDescending(column, order) ? 'descending' : 'ascending');
  const onclick = () => setOrder(label, own[own.indexOf(orderOf(label)) + 1] ?? '');
  return h(`th.${column.kind ?? 'plain'}`, { role: 'columnheader', scope: 'col', 'aria-sort': direction },
    column.by ? h('button', { type: 'button', onclick }, column.name) : column.name);
}

/** @param {unknown} row @param {Column} column */
function cell(row, column) {
  const content = column.cell(row);
  const isEmpty = !content || content.length === 0;
  return h(`td.${column.kind ?? 'plain'}${isEmpty ? '.none' : ''}`, { role: 'cell' }, content);
}

/**
 * A table with the `first` rows, and a button for more.
 * @param {Table} options
 */
export function table({ label, columns: all, without = [], rows: given, empty: none, first }) {
  if (!given.length) return empty(none);
  const columns = all.filter((column) => !without.includes(column.name) && (column.kind !== 'note' || given.some(column.cell)));
  const [count, more] = paged(label, given.length, first);
  const order = orderOf(label);
  const sorting = columns.find((column) => orders(column).includes(order));
  const rows = sorting ? sorted(given, sorting, order) : given;
  return h('div.table', { 'data-key': label },
    h('table', { role: 'table', 'aria-label': label, 'aria-rowcount': rows.length + 1 },
      h('thead', { role: 'rowgroup' }, h('tr', { role: 'row' }, columns.map((column) => head(label, column)))),
      h('tbody', { role: 'rowgroup' }, rows.slice(0, count).map((row) => h(`tr.${row.health ?? 'plain'}`, { role: 'row', 'data-key': row.key ?? row.id },
        columns.map((column) => cell(row, column)))))),
    more);
}

/**
 * Narrow tables have no headers to click.
 * @param {Table} options
 */
function orderMenu({ label, columns, without = [] }) {
  const offered = columns.filter(({ name }) => !without.includes(name)).flatMap(orders);
  /** @param {{ target: HTMLSelectElement }} event */
  const onchange = ({ target }) => setOrder(label, target.value);
  return h('select.narrow', { 'aria-label': `Order of ${label}`, onchange },
    h('option', { value: '' }, 'Sort'),
    offered.map((value) => h('option', { value, selected: value === orderOf(label) }, value.replace(/^-(.*)/, '$1, reversed'))));
}

/**
 * A table with a filter, whose words must all be in the `text` of a row.
 * @param {Table & { filter: string, text: (row: any) => unknown[], controls?: unknown }} options
 */
export function list({ filter: hint, text, controls, ...options }) {
  const { label, rows: all } = options;
  if (!all.length && !controls) return table(options);
  const name = parameterName(label, 'filter');
  const rows = matching(all, text, name);
  const count = parameter(name).trim() ? `${number(rows.length)} of ${number(all.length)}` : `${number(all.length)} in all`;
  return h('div', { 'data-key': hint },
    h('div.bar', {}, filter(hint, name), orderMenu(options), controls, h('span.quiet.count', { role: 'status' }, count)),
    table({ ...options, rows, empty: noRows(all, options.empty) }));
}

/**
 * Says why a filtered list is empty.
 * @param {unknown[]} all The rows before the filter. @param {unknown} none What to say if there are none.
 */
export const noRows = (all, none) => (all.length ? 'Nothing matches the filter.' : none);
