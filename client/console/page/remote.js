// Fetches what the stream leaves out. Views ask while they are drawn, so nothing is fetched for other pages.

import { h } from './dom.js';
import { isLive, lastChange, request, store } from './store.js';
import { sleep } from './stream.js';
import { refresh } from './components.js';

// In milliseconds. The default interval between two fetches of a path, for what no change announces: measurements, the
// progress of jobs. The least pause before a change causes another fetch. How long an unused response is kept.
const INTERVAL = 4_000;
const PAUSE = 500;
const KEEP = 60_000;
// Before logs are read again, and the same for a node whose state the user may not see.
const RETRY = 3_000;
const RETRY_UNKNOWN = 15_000;
// The kinds of objects that a response is made of, by the word after /api/.
const SOURCES = {
  audit: ['config', 'network', 'secret', 'service', 'user', 'volume'],
  configs: ['config', 'service'],
  history: ['problem', 'service'],
  images: ['service'],
  routes: ['secret', 'service'],
  secrets: ['secret', 'service'],
  services: ['config', 'network', 'secret', 'service', 'task'],
  stacks: ['service'],
  volumes: ['node', 'problem', 'service', 'volume'],
};
const known = new Map();

const isOutdated = (entry) => lastChange(entry.sources) > entry.change;

async function load(path, entry) {
  for (const [other, { used }] of known) if (Date.now() - used > KEEP) known.delete(other);
  const began = Date.now();
  Object.assign(entry, { busy: true, pausing: true, at: began, change: lastChange(entry.sources) });
  try {
    entry.data = await request(path);
    entry.error = '';
  } catch (error) {
    entry.error = error.message;
    // A failure of the cluster leaves the last response, but a refusal does not.
    if (error.status < 500) entry.data = undefined;
  }
  entry.busy = false;
  refresh();
  // However busy the cluster is, its changes keep a path in flight for at most a fifth of the time.
  clearTimeout(entry.timer);
  entry.timer = setTimeout(() => {
    entry.pausing = false;
    if (isOutdated(entry)) refresh();
  }, Math.min(INTERVAL, Math.max(PAUSE, 4 * (Date.now() - began))));
}

// Returns the last response for a path, as { data, error }, and fetches it again if it is old or its objects have changed.
export function remote(path, interval = INTERVAL) {
  const entry = known.get(path) ?? known.set(path, { at: 0, change: 0, sources: SOURCES[path.split(/[/?]/)[2]] ?? [] }).get(path);
  entry.used = Date.now();
  if (entry.busy || document.hidden) return entry;
  if (entry.used - entry.at > interval || (!entry.pausing && isOutdated(entry))) load(path, entry);
  return entry;
}

// The nodes that a read of logs has missed if it failed. Only its node knows a removed task, so "not found" may end when
// a node returns. The error does not say which: it counts as one whose state is unknown.
export const missedBy = (error) => (error.status === 404 ? ['unknown'] : []);

// Waits until logs are worth reading again: the cluster answers, and so may one of the nodes that were missing, if any.
export async function untilReadable(nodes, signal) {
  const began = Date.now();
  const mayAnswer = (id) => (store.nodes.has(id) ? store.nodes.get(id).state === 'ready' : Date.now() - began > RETRY_UNKNOWN);
  do await sleep(RETRY);
  while (!signal.aborted && !(isLive() && (!nodes.length || nodes.some(mayAnswer))));
}

// Makes all responses old, after a change.
export function expire() {
  for (const entry of known.values()) entry.at = 0;
  refresh();
}

// Draws a response, or why there is none.
export function withRemote(path, draw) {
  const { data, error } = remote(path);
  return h('div', { 'data-key': path },
    error && h('p.says', { 'data-key': 'error' }, data ? `Not up to date: ${error}` : error),
    data ? draw(data) : !error && h('p.quiet', {}, 'Loading…'));
}
