// @ts-check
// Shows the size and growth of volumes, and what fills the disks of a node.

import { h } from './dom.js';
import { facts, link, nodeName, section, table, time } from './components.js';
import { bytes, duration } from './format.js';
import { plot } from './plot.js';
import { remote } from './remote.js';
import { rangeChoice, seconds } from './stats.js';
import { now } from './store.js';

/**
 * As in src/views/volume_sizes.rs.
 * @typedef {{ node: string, bytes: number | null, measured: number, growth: number | null, growth_seconds: number, problem: string, disk: string, history: (number | null)[] }} Copy
 * @typedef {{ node: string, path: string, used: number, capacity: number, measured: number, volumes: number, spares: number, other: number, unmeasured: number }} Disk
 * @typedef {{ copies: Record<string, Copy[]>, disks: Disk[], silent: Record<string, string>, step_seconds: number, end: number }} Sizes
 * @typedef {{ data?: Sizes, error?: string }} Fetched
 */

// Nodes measure at most every 30 seconds. In milliseconds.
const INTERVAL = 15_000;
// From this age on, a list says how old a size is.
const OLD = 300_000;

/** @returns {Fetched} */
const sizes = () => remote('/api/volume-sizes', INTERVAL);

// The copies of a volume that have files: all, or that on one node.
/** @param {string} name @param {string} node */
function copiesOf(name, node) {
  const all = sizes().data?.copies ?? {};
  return Object.hasOwn(all, name) ? all[name].filter((copy) => !node || copy.node === node) : [];
}

/** @param {Copy[]} copies @param {'bytes' | 'growth'} key */
const known = (copies, key) => copies.filter((copy) => copy[key] !== null);
/** @param {Copy[]} copies @param {'bytes' | 'growth'} key */
const sum = (copies, key) => (known(copies, key).length ? copies.reduce((all, copy) => all + (copy[key] ?? 0), 0) : null);
/** @param {string | undefined} why */
const unknown = (why) => h('span.quiet', { title: why }, 'unknown');

/** @param {Copy[]} copies */
function size(copies, withAge = false) {
  const measured = known(copies, 'bytes');
  const why = copies.find((copy) => copy.problem)?.problem ?? '';
  if (!measured.length) return copies.length > 0 && unknown(why);
  const oldest = Math.min(...measured.map((copy) => copy.measured));
  return h('span', { title: why },
    `${measured.length < copies.length ? 'at least ' : ''}${bytes(sum(copies, 'bytes'))}`,
    (withAge || now() - oldest >= OLD) && h('small.quiet', {}, ' measured ', time(oldest)));
}

// Of several copies, the period is the longest.
/** @param {Copy[]} copies */
function growth(copies) {
  const grown = sum(copies, 'growth');
  if (grown === null) return '';
  const period = duration(1000 * Math.max(...copies.map((copy) => copy.growth_seconds)));
  const part = known(copies, 'growth').length < copies.length ? ', without some copies' : '';
  return h('span', {}, `${grown < 0 ? '−' : '+'}${bytes(Math.abs(grown))}`, h('small.quiet', {}, ` in ${period}${part}`));
}

/** @template Row @param {(row: Row) => Copy[]} copies */
const columnsOf = (copies) => [
  { name: 'Size', kind: 'number', by: (/** @type {Row} */ row) => sum(copies(row), 'bytes') ?? -1, cell: (/** @type {Row} */ row) => (sizes().data ? size(copies(row)) : sizes().error && unknown(sizes().error)) },
  { name: 'Growth', kind: 'wide number', by: (/** @type {Row} */ row) => sum(copies(row), 'growth') ?? -Infinity, cell: (/** @type {Row} */ row) => growth(copies(row)) },
];

// The sums of all copies of a volume, or the copy on one node.
export const sizeColumns = (node = '') => columnsOf((/** @type {{ name: string }} */ volume) => copiesOf(volume.name, node));

// A plot for each copy of a volume.
/** @param {string} name */
export function sizePlots(name) {
  /** @type {Fetched} */
  const { data, error } = remote(`/api/volumes/${encodeURIComponent(name)}/sizes?seconds=${seconds()}`, INTERVAL);
  if (!data) return section('Size', h('p.quiet', {}, error || 'Loading…'), rangeChoice());
  /** @param {Copy} copy */
  const card = (copy) => {
    const title = `Size on ${nodeName(copy.node)}`;
    const drawn = plot({ name: title, points: copy.history, step: 1000 * data.step_seconds, end: data.end, length: 1000 * seconds(), format: bytes, binary: true, releases: [] });
    return h('figure.plot', { 'data-key': copy.node },
      h('figcaption', {}, h('span.quiet', {}, title), size([copy], true), growth([copy])),
      drawn ?? h('p.blank', {}, `No measurements on ${nodeName(copy.node)} for this period yet.`),
      copy.problem && h('p.quiet', {}, `${copy.bytes === null ? 'Unknown' : 'Not up to date'}: ${copy.problem}.`));
  };
  const copies = Object.values(data.copies).flat();
  return section('Size', copies.length > 0 && [error && h('p.quiet', {}, `Not up to date: ${error}`), h('div.plots', {}, copies.map(card))], rangeChoice());
}

// Each disk of a node that has volumes, with those and the rest. `listed` are the volumes that have a page.
/** @param {string} node @param {{ name: string }[]} listed */
export function diskUse(node, listed) {
  const { data } = sizes();
  if (!data) return false;
  const here = Object.keys(data.copies).flatMap((name) => copiesOf(name, node).map((copy) => ({ ...copy, name, key: name })));
  const columns = [
    { name: 'Volume or bind mount', kind: 'main', by: 'name', cell: (/** @type {{ name: string }} */ { name }) => (listed.some((volume) => volume.name === name) ? link('volumes', name, name) : name) },
    ...columnsOf((/** @type {Copy} */ copy) => [copy]),
  ];
  /** @param {Disk} disk */
  const show = (disk) => section(`What fills the disk ${disk.path}`, [
    facts([
      ['Used', `${bytes(disk.used)} of ${bytes(disk.capacity)}`],
      ['Volumes and bind mounts', `${disk.unmeasured ? 'at least ' : ''}${bytes(disk.volumes)}`],
      ['Spare copies', bytes(disk.spares)],
      ['Images, logs and all else', `${disk.unmeasured ? 'at most ' : ''}${bytes(disk.other)}`],
      ['Measured', time(disk.measured)],
    ]),
    table({ label: `Disk ${disk.path}`, columns, first: 5, rows: here.filter((copy) => copy.disk === disk.path).sort((a, b) => (b.bytes ?? 0) - (a.bytes ?? 0)), empty: 'It has only spare copies.' }),
  ]);
  const silence = data.silent[node];
  return silence ? h('p.quiet', {}, `What fills its disks is unknown: ${silence}.`) : data.disks.filter((disk) => disk.node === node).map(show);
}
