// Holds the cluster's state as the console streams it, and reconnects when the stream breaks.

import { plain } from './ansi.js';
import { SILENT, failure, sleep, stream } from './stream.js';

const LISTS = ['nodes', 'services', 'tasks', 'networks'];
// Maximum number of retained events.
const EVENTS = 500;
// The console asks a manager every two seconds. After this many milliseconds without its answer, the page is stale.
const STALE = 7_000;
const READ_TIMEOUT = 20_000;
const RETRY = 1_000;

/** @type {Store} */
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
  cluster: '',
  problems: [],
  // The newest first.
  events: [],
  nodes: new Map(),
  services: new Map(),
  tasks: new Map(),
  networks: new Map(),
};

export const now = () => Date.now() + store.ahead;
export const isLive = () => store.state === 'live' && Date.now() - store.seen < STALE;
export const hasQuorum = () => (store.managers.known ? Boolean(store.managers.leader) : true) && !store.problems.some(({ cause }) => cause === 'no-majority');
export const mayChange = () => store.me.role !== 'viewer';
export const mayReadSecrets = () => store.me.role !== 'viewer';
// Managers send a viewer a mark in place of each variable's value and of a command's arguments.
export const mayReadValues = () => store.me.role !== 'viewer';
export const mayAudit = () => !store.me.stack && ['admin', ''].includes(store.me.role);

// Finds an object as commands do: by its ID, its name, or a unique prefix of its ID. Of a slot's tasks, the present one.
export function find(objects, target) {
  if (objects instanceof Map && objects.has(target)) return objects.get(target);
  const all = [...objects.values()];
  const named = all.filter(({ name }) => name === target).sort((a, b) => Boolean(b.wanted) - Boolean(a.wanted) || b.since - a.since);
  const begun = all.filter(({ id }) => id.startsWith(target));
  return named[0] ?? (begun.length === 1 ? begun[0] : undefined);
}

// Number of messages so far, and the last one that changed each kind of object. A snapshot changes all.
let received = 0;
const changes = new Map();
export const lastChange = (kinds) => Math.max(...['snapshot', ...kinds].map((kind) => changes.get(kind) ?? 0));

// Applies a message from the stream.
export function apply(message) {
  store.ahead = message.at - Date.now();
  if (message.trouble) {
    store.state = 'broken';
    store.trouble = message.trouble;
    return;
  }
  received += 1;
  for (const kind of message.changed ?? []) changes.set(kind, received);
  if (message.problems) changes.set('problem', received);
  if (message.me) {
    changes.set('snapshot', received);
    for (const list of LISTS) store[list].clear();
  }
  store.state = 'live';
  store.seen = Date.now();
  for (const service of message.services?.put ?? []) service.runs = withoutPasswords(service.runs);
  for (const name of ['me', 'cluster', 'managers', 'revision', 'problems']) {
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

export const MASK = '••••••••';
// Hides the passwords in URLs, and the values of options and labels that are named like one.
export const withoutPasswords = (text) => text.replace(/(:\/\/[^\s:/@]*:)[^\s/]+(?=@)/g, `$1${MASK}`)
  .replace(/((?:pass(?:word|wd)?|secret|token|key|auth|\.users)=|--[\w-]{0,30}(?:pass(?:word)?|secret|token) )\S+/gi, `$1${MASK}`);

// Messages of health checks and registries may contain escape sequences.
const withoutCodes = (line) => JSON.parse(line, line.includes('\\u001b') ? (_, value) => (typeof value === 'string' ? plain(value) : value) : undefined);

// Sends a request to the console, and returns its response. Throws the server's message on failure.
export async function request(path, body) {
  const isRaw = typeof body === 'string' || body instanceof Blob;
  const options = body === undefined ? { signal: AbortSignal.timeout(READ_TIMEOUT) } : { method: 'POST', body: isRaw ? body : JSON.stringify(body) };
  // Browsers give no details about network errors.
  const response = await fetch(path, options).catch(() => { throw new Error(SILENT); });
  if (response.ok) return response.status === 204 ? null : response.json();
  throw await failure(response);
}

// Follows the stream for as long as the page is open and the user is signed in.
export async function follow(changed) {
  const take = (line) => {
    apply(withoutCodes(line));
    changed();
  };
  for (;; await sleep(RETRY)) {
    const error = await stream('/api/live', { take, endless: true, opened: () => { store.events = []; } }).catch((thrown) => thrown);
    store.state = error?.status === 401 ? 'out' : 'broken';
    if (store.state === 'broken') store.trouble = error?.message ?? 'the console closed the stream';
    else if (store.revision) store.trouble = 'your session has ended';
    changed();
    if (store.state === 'out') return;
  }
}
