// @ts-check
// Shows how long the routes of a service take to respond, and which paths are slow or fail.

import { h } from './dom.js';
import { link, missing, section, table } from './components.js';
import { number } from './format.js';
import { plot } from './plot.js';
import { remote } from './remote.js';
import { latency, rangeChoice, seconds } from './stats.js';
import { find, store } from './store.js';
import { entries } from './timeline.js';

/**
 * @typedef {'p50_us' | 'p95_us' | 'p99_us'} Percentile
 * @typedef {Record<Percentile | 'requests', number | null>} Times
 * @typedef {Times & { path: string, errors: number, error_status: number | null }} Path
 * @typedef {Times & { errors: number | null, slowest_paths: Path[], failing_paths: Path[], has_more_paths: boolean, step_seconds: number, history: Times[] }} Stats
 * @typedef {{ stats: Stats | null, end: number, missing: { name: string, reason: string }[] }} Measured
 */

// Each fetch makes every node read its history, which gets a point this often. In milliseconds.
const INTERVAL = 30_000;
/** @type {[string, Percentile][]} */
const PERCENTILES = [['p50', 'p50_us'], ['p95', 'p95_us'], ['p99', 'p99_us']];

/** @param {number | null} value @param {(value: number) => string} format */
const show = (value, format) => (value === null ? '–' : format(value));

/** @param {string} name @param {Exclude<keyof Path, 'path'>} key @param {(value: number) => string} format */
const amount = (name, key, format) => ({
  name,
  kind: 'line.amount',
  by: (/** @type {Path} */ row) => row[key] ?? -1,
  cell: (/** @type {Path} */ row) => [h('span.narrow', {}, `${name} `), show(row[key], format)],
});

const PATH = { name: 'Path', kind: 'main', by: 'path', cell: (/** @type {Path} */ row) => h('code', {}, row.path) };
const REQUESTS = amount('Requests', 'requests', number);
const SLOWEST = [PATH, REQUESTS, ...PERCENTILES.map(([name, key]) => amount(name, key, latency))];
const FAILING = [PATH, REQUESTS, amount('Errors (5xx)', 'errors', number), amount('Status', 'error_status', String)];

/** @param {string} label @param {typeof SLOWEST} columns @param {Path[]} paths @param {string} empty */
const pathTable = (label, columns, paths, empty) => section(label, table({ label, columns, rows: paths.map((row) => ({ ...row, key: row.path })), empty }), null);

/** @param {string} service @param {Stats} stats @param {number} end */
function plots(service, stats, end) {
  const releases = (entries(service) ?? []).filter((/** @type {{ what: string }} */ entry) => entry.what === 'release');
  return h('div.plots', {}, PERCENTILES.map(([name, key]) => h('figure.plot', { 'data-key': name },
    h('figcaption', {}, h('span.quiet', {}, name), h('span.used', {}, show(stats[key], latency))),
    plot({ name, points: stats.history.map((point) => point[key]), step: 1000 * stats.step_seconds, end, length: 1000 * seconds(), format: latency, binary: false, least: 1000, releases }))));
}

// Says how many errors the table of failing paths leaves out.
/** @param {Stats} stats */
function unlistedErrors({ errors, failing_paths: paths }) {
  const more = (errors ?? 0) - paths.reduce((sum, path) => sum + path.errors, 0);
  return more > 0 && h('p.quiet', {}, `Not shown: ${number(more)} of ${show(errors, number)} errors. Only the paths with the most are listed.`);
}

/** @param {string} service @param {Measured} measured */
function content(service, { stats, end, missing: silent }) {
  const gaps = h('div.gaps', {}, silent.map(({ name, reason }) => h('p', {}, `No measurements from ${name ? `node ${name}` : 'another node'}: ${reason}.`)));
  if (!stats) return h('p.empty', {}, 'This service has no route, so its requests are not measured.');
  if (stats.requests === null) return [gaps, h('p.empty', {}, 'No requests were measured in this period.')];
  return [
    gaps,
    h('p.gaps', {}, `Requests: ${number(stats.requests)}. Errors (5xx): ${show(stats.errors, number)}. Times are those until the response begins.`),
    plots(service, stats, end),
    pathTable('Slowest paths', SLOWEST, stats.slowest_paths, 'No paths.'),
    pathTable('Failing paths', FAILING, stats.failing_paths, 'No measured request has failed.'),
    unlistedErrors(stats),
    h('p.quiet', {}, 'In a path, * stands for what may be an ID or a token.', stats.has_more_paths && ' Only the worst paths are kept, so their counts may be too low.'),
  ];
}

/** @param {string} target Name or ID of a service. */
export function responseTimes(target) {
  const found = find(store.services, target);
  if (!found) return missing('Service');
  const { id, name } = found;
  const { data, error } = remote(`/api/routes/${id}/stats?seconds=${seconds()}`, INTERVAL);
  return {
    title: `Response times of ${name}`,
    aside: [link('services', id, 'Open the service', ''), rangeChoice()],
    content: [
      error && h('p.says', { 'data-key': 'error' }, data ? `Not up to date: ${error}` : error),
      data ? content(id, data) : !error && h('p.quiet', {}, 'Loading…'),
    ],
  };
}
