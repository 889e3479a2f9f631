// Fetches what the stream leaves out. Views ask while they are drawn, so nothing is fetched for other pages.

import { h } from './dom.js';
import { request } from './store.js';
import { refresh } from './components.js';

// Default interval between two fetches of a path, and how long an unused response is kept.
const INTERVAL = 4_000;
const KEEP = 60_000;
const known = new Map();

async function load(path, entry) {
  entry.busy = true;
  entry.at = Date.now();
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
}

// Returns the last response for a path, as { data, error }, and fetches it again if it is old.
export function remote(path, interval = INTERVAL) {
  for (const [other, { used }] of known) if (other !== path && Date.now() - used > KEEP) known.delete(other);
  const entry = known.get(path) ?? known.set(path, { at: 0 }).get(path);
  entry.used = Date.now();
  if (!entry.busy && !document.hidden && Date.now() - entry.at > interval) load(path, entry);
  return entry;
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
