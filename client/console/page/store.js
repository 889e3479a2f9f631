// Holds the cluster's state as the console streams it, and reconnects when the stream breaks.

import { plain } from './ansi.js';

const LISTS = ['nodes', 'services', 'tasks', 'networks'];
// Maximum number of retained events.
const EVENTS = 500;
// The console sends a message every two seconds. After this long it counts as unreachable.
const TIMEOUT = 10_000;
const RETRY = 1_000;

export const store = {
  // connecting, live, broken, or out (signed out).
  state: 'connecting',
  trouble: '',
  // Time of the last update, and how far the console's clock is ahead of ours.
  seen: 0,
  ahead: 0,
  me: { name: '', role: '', stack: '' },
  managers: { known: false },
  revision: 0,
  problems: [],
  // The newest first.
  events: [],
  nodes: new Map(),
  services: new Map(),
  tasks: new Map(),
  networks: new Map(),
};

export const now = () => Date.now() + store.ahead;
export const mayChange = () => store.me.role !== 'viewer';
export const mayReadSecrets = () => store.me.role !== 'viewer';
export const mayAudit = () => !store.me.stack && ['admin', ''].includes(store.me.role);

// Applies a message from the stream.
export function apply(message) {
  store.ahead = message.at - Date.now();
  if (message.trouble) {
    store.state = 'broken';
    store.trouble = message.trouble;
    return;
  }
  if (message.me) for (const list of LISTS) store[list].clear();
  store.state = 'live';
  store.seen = Date.now();
  for (const name of ['me', 'managers', 'revision', 'problems']) {
    if (message[name] !== undefined) store[name] = message[name];
  }
  for (const list of LISTS) {
    for (const row of message[list]?.put ?? []) store[list].set(row.id, row);
    for (const id of message[list]?.gone ?? []) store[list].delete(id);
  }
  if (message.events) {
    store.events = [...message.events.reverse(), ...store.events].slice(0, EVENTS);
  }
}

// Messages of health checks and registries may contain escape sequences.
const withoutCodes = (line) => JSON.parse(line, line.includes('\\u001b') ? (_, value) => (typeof value === 'string' ? plain(value) : value) : undefined);

// Calls `take` with each JSON line of a response.
export async function lines(response, take, parse = JSON.parse) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const parts = (rest + value).split('\n');
    rest = parts.pop();
    for (const part of parts) if (part) take(parse(part));
  }
}

// The router's own errors are not JSON.
async function failure(response) {
  const result = await response.json().catch(() => ({}));
  return Object.assign(new Error(result.error ?? `the console responded with ${response.status}`), { status: response.status });
}

// Sends a request to the console, and returns its response. Throws the server's message on failure.
export async function request(path, body) {
  const options = body === undefined ? {} : { method: 'POST', body: typeof body === 'string' ? body : JSON.stringify(body) };
  const response = await fetch(path, options);
  if (response.ok) return response.status === 204 ? null : response.json();
  throw await failure(response);
}

// Follows the stream for as long as the page is open and the user is signed in.
export async function follow(changed) {
  for (;;) {
    const stop = new AbortController();
    let timer;
    const listen = () => {
      clearTimeout(timer);
      timer = setTimeout(() => stop.abort(), TIMEOUT);
    };
    let trouble = 'the console closed the stream';
    try {
      listen();
      const response = await fetch('/api/live', { signal: stop.signal });
      if (response.status === 401) {
        if (store.revision) store.trouble = 'your session has ended';
        store.state = 'out';
        changed();
        return;
      }
      if (!response.ok) throw await failure(response);
      store.events = [];
      await lines(response, (message) => {
        listen();
        apply(message);
        changed();
      }, withoutCodes);
    } catch (error) {
      // Browsers give no details about network errors.
      const unreachable = error instanceof TypeError || error.name === 'AbortError';
      const hint = location.protocol === 'http:' ? '; is “weft console” still running?' : '';
      trouble = unreachable ? `the console is not responding${hint}` : error.message;
    } finally {
      clearTimeout(timer);
    }
    store.state = 'broken';
    store.trouble = trouble;
    changed();
    await new Promise((resume) => setTimeout(resume, RETRY));
  }
}
