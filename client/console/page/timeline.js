// @ts-check
// Shows the problems, releases and restarts of the last week.

import { h, svg } from './dom.js';
import { address, empty, link, problemAddress, prose, section, state } from './components.js';
import { choice, chosen, filter, matching, paged } from './controls.js';
import { clock, day, duration, minute, timeTicks } from './format.js';
import { icon } from './icons.js';
import { releaseState } from './releases.js';
import { remote, withRemote } from './remote.js';
import { now } from './store.js';
import { noRows } from './tables.js';

// In milliseconds: between two fetches for counts and marks; and how far logs go beyond an entry.
const INTERVAL = 15_000;
const AFTER = 60_000;
const MAX_LANES = 12;
const [KIND, PERIOD] = ['Kind of entry', 'Period of the history'];
/** @type {[string, string][]} */
const KINDS = [['', 'All'], ['problem', 'Problems'], ['release', 'Releases'], ['restart', 'Restarts']];
/** @type {[number, string][]} In hours. */
const PERIODS = [[168, 'Week'], [24, 'Day'], [1, 'Hour']];

/** @param {string} [object] The ID of the object that they are about. @returns {Entry[] | undefined} The newest first. */
export const entries = (object) => remote(object ? `/api/history?${new URLSearchParams({ object })}` : '/api/history', INTERVAL).data?.entries;

/** @type {WeakMap<Entry[], Map<string, number>>} Each row of a list of services asks, at every redraw. */
const restartCounts = new WeakMap();

/** @param {string} service */
export function restarts(service) {
  const all = entries();
  if (!all) return undefined;
  let counts = restartCounts.get(all);
  if (!counts) {
    counts = new Map();
    for (const { what, id, number } of all) if (what === 'restart') counts.set(id, (counts.get(id) ?? 0) + number);
    restartCounts.set(all, counts);
  }
  return counts.get(service) ?? 0;
}

/** @param {Subject} subject @param {number} at */
export const logsAround = ({ kind, id, name }, at) => ['service', 'stack'].includes(kind) && `${address(`${kind}s`, id || name, 'logs')}?until=${at + AFTER}`;

/** @param {Entry} entry */
function pageOf(entry) {
  if (entry.what === 'problem') return `${problemAddress(entry.key)}?at=${entry.at}`;
  if (entry.what === 'restart') return logsAround(entry, endOf(entry));
  return entry.kind === 'stack' ? address('stacks', entry.name, 'releases') : address('services', entry.id);
}

/** @param {Entry} entry */
const tone = ({ what, state: severity }) => (what === 'release' ? 'release' : severity === 'critical' ? 'bad' : 'warning');

/** @param {Entry} entry */
function outcome(entry) {
  if (entry.what === 'release') return entry.state && releaseState(entry.state);
  if (entry.what === 'restart') return entry.ended > entry.at && state('past', `within ${duration(entry.ended - entry.at)}`);
  return entry.ended ? state('past', `lasted ${duration(entry.ended - entry.at)}`) : state(tone(entry), 'ongoing');
}

/** @param {Entry[]} all */
export const entryList = (all, isBrief = false) => h('ol.feed', {}, all.map((entry) => h(`li.${tone(entry)}`, { 'data-key': `${entry.key} ${entry.at}` },
  icon(entry.what === 'problem' ? 'problems' : entry.what),
  h('div', {}, h('h3', {}, h('a', { href: pageOf(entry) }, entry.title), ' ', outcome(entry)),
    !isBrief && [h('p.quiet', {}, entry.details.map((text) => h('span.detail', {}, prose(text)))), entry.what === 'restart' && entry.task && link('tasks', entry.task, 'Logs of the first failed task', 'logs')]),
  h('time.quiet', { title: clock(entry.at) }, isBrief && day(entry.at) !== day(now()) && `${day(entry.at).slice(5)} `, minute(entry.at)))));

/** @param {Entry} entry */
const endOf = ({ what, at, ended }) => ended || (what === 'problem' ? now() : at);

/**
 * A lane for each of the objects with the newest entries, which shows what came together.
 * @param {Entry[]} all @param {number} longest
 */
function lanes(all, longest) {
  const length = [3_600_000, 86_400_000].find((span) => span < longest && all.every(({ at }) => at > now() - span)) ?? longest;
  /** @param {number} at */
  const x = (at) => `${Math.max(0, 100 - 100 * (now() - at) / length).toFixed(2)}%`;
  const ticks = timeTicks(now() - length, now());
  /** @param {Entry} entry */
  const mark = (entry) => {
    const y = entry.what === 'restart' ? 22 : 12;
    return svg('a', { href: pageOf(entry), tabindex: -1 }, svg('title', {}, `${clock(entry.at)} ${entry.title}`),
      svg('line', { class: `${tone(entry)} ${entry.what}`, x1: x(entry.at), x2: x(endOf(entry)), y1: y, y2: y }));
  };
  return h('div.lanes', { 'aria-hidden': 'true' },
    [...new Set(all.map(({ name }) => name))].slice(0, MAX_LANES).map((name) => [h('span', {}, name || 'cluster'),
      svg('svg', {}, ticks.map(({ at }) => svg('line', { class: 'grid', x1: x(at), x2: x(at), y2: '100%' })), all.filter((entry) => entry.name === name).map(mark))]),
    h('span'), svg('svg', {}, ticks.map(({ at, text }) => svg('text', { x: x(at), y: 18, class: 'when' }, text))));
}

/** @param {Record<string, string>} scope A `stack`, an `object`, or nothing. */
export const timeline = (scope) => withRemote(`/api/history?${new URLSearchParams(scope)}`, (/** @type {{ entries: Entry[], truncated: boolean }} */ listed) => {
  const [kind, length] = [chosen(KIND, KINDS), chosen(PERIOD, PERIODS) * 3_600_000];
  const chosenOnes = listed.entries.filter((entry) => (!kind || entry.what === kind) && endOf(entry) > now() - length);
  const all = matching(chosenOnes, (entry) => [entry.title, entry.name, entry.details]);
  const [count, more] = paged('History', all.length);
  const shown = all.slice(0, count);
  return [
    h('div.bar', {}, filter('Filter the history'), choice(KIND, KINDS), choice(PERIOD, PERIODS)),
    all.length ? lanes(all, length) : empty(noRows(chosenOnes, 'Nothing of this kind has happened in that time.')),
    [...new Set(shown.map(({ at }) => day(at)))].map((date) => section(date === day(now()) ? 'Today' : date, entryList(shown.filter(({ at }) => day(at) === date)))),
    more,
    listed.truncated && h('p.legend', {}, 'Older entries are left out. The history of a stack or service goes further back.'),
  ];
});

/** @returns {View} */
export const historyView = () => ({ title: 'History', content: timeline({}) });
