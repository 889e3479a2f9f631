// @ts-check
// The search, service, time range and format of logs, which are parameters of the address.

import { h } from './dom.js';
import { chosen } from './controls.js';
import { dayAndTime } from './format.js';
import { numberParameter, parameter, setParameters, whenTyped } from './parameters.js';
import { now, store } from './store.js';

/** @type {[string, string][]} In minutes. */
const RANGES = [['', 'Any time'], ['15', 'Last 15 minutes'], ['60', 'Last hour'], ['1440', 'Last 24 hours'], ['custom', 'From … to …']];
// In milliseconds: after the last key, before the nodes are asked; and from the start of a second to its end.
const TYPING = 400;
const REST_OF_SECOND = 999;

const range = () => (numberParameter('since') || numberParameter('until') ? 'custom' : chosen('range', RANGES));

export const isFormatted = () => parameter('format') === 'json';

/**
 * What the address selects. Times are 0 if they have no limit.
 * @param {string | null} stack Only the logs of a stack can be limited to a service.
 */
export function selection(stack) {
  const minutes = Number(range());
  return {
    service: stack ? parameter('service') : '',
    search: parameter('search'),
    since: minutes ? now() - minutes * 60_000 : numberParameter('since'),
    until: numberParameter('until'),
  };
}

/** @param {string} label @param {string[][]} options @param {string} current @param {(value: string) => void} save */
const menu = (label, options, current, save) => h('select', { 'aria-label': label, onchange: (/** @type {{ target: HTMLSelectElement }} */ { target }) => save(target.value) },
  options.map(([value, text]) => h('option', { value, selected: value === current }, text)));

/** @param {string} stack @param {(value: string) => void} save */
function serviceMenu(stack, save) {
  const present = [...store.services.values()].filter((service) => service.stack === stack).map(({ name }) => name);
  // The service of a link may have been removed since.
  const names = [...new Set(['', parameter('service'), ...present])].sort();
  return names.length > 1 && menu('Service', names.map((name) => [name, name || 'All services']), parameter('service'), save);
}

/** @param {(values: Record<string, string | number>, delay: number) => void} select */
function timeControls(select) {
  /** @param {string} name */
  const moment = (name, offset = 0) => h('input', {
    type: 'datetime-local',
    step: 1,
    value: numberParameter(name) > 0 && dayAndTime(numberParameter(name)).replace(' ', 'T'),
    ...whenTyped((text) => select({ range: 'custom', [name]: Date.parse(text) + offset }, TYPING)),
  });
  const [since, until] = [moment('since'), moment('until', REST_OF_SECOND)];
  const period = h('span.period', { hidden: range() !== 'custom' }, h('label', {}, 'From', since), h('label', {}, 'to', until));
  /** @param {string} value */
  const setRange = (value) => {
    period.hidden = value !== 'custom';
    since.value = '';
    until.value = '';
    select({ range: value, since: '', until: '' }, 0);
  };
  return [menu('Time range', RANGES, range(), setRange), period];
}

/**
 * @param {string | null} stack
 * @param {(delay: number) => void} reload Called when other lines are selected.
 * @param {() => void} reformat
 */
export function logControls(stack, reload, reformat) {
  /** @param {Record<string, string | number>} values @param {number} delay */
  const select = (values, delay) => {
    const before = location.hash;
    setParameters(values);
    // Leaving a field saves it again, which must not take away the line that is being clicked.
    if (location.hash !== before) reload(delay);
  };
  /** @param {{ target: HTMLInputElement }} event */
  const setFormat = ({ target }) => {
    setParameters({ format: target.checked ? 'json' : '' });
    reformat();
  };
  return [
    h('input.filter', {
      type: 'search',
      maxlength: 200,
      placeholder: 'Search all stored lines',
      'aria-label': 'Search the logs',
      value: parameter('search'),
      ...whenTyped((search) => select({ search }, TYPING)),
    }),
    stack && serviceMenu(stack, (service) => select({ service }, 0)),
    timeControls(select),
    h('label', {}, h('input', { type: 'checkbox', checked: isFormatted(), onchange: setFormat }), 'Format JSON'),
  ];
}
