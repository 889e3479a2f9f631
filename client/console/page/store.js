// Holds what the cluster is like now, as the console streams it, and connects again when the stream breaks.

const LISTS = ['nodes', 'services', 'tasks', 'networks'];
// Most events that are kept: what somebody scrolls through.
const EVENTS = 500;
// The console sends something every two seconds. After this time it is gone.
const SILENCE = 10_000;
const RETRY = 1_000;

export const store = {
  // connecting, live, broken, or out: nobody is signed in.
  state: 'connecting',
  trouble: '',
  // Time of the last news of the cluster, and how far the console's clock is ahead of ours.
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
export const mayAudit = () => !store.me.stack && ['admin', ''].includes(store.me.role);

// Takes in a message of the stream.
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

// Passes on each line of an answer as an object.
export async function lines(answer, take) {
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const parts = (rest + value).split('\n');
    rest = parts.pop();
    for (const part of parts) if (part) take(JSON.parse(part));
  }
}

// Asks the console, and returns its answer. A refusal is an error with its reason.
export async function ask(path, body) {
  const options = body === undefined ? {} : { method: 'POST', body: typeof body === 'string' ? body : JSON.stringify(body) };
  const answer = await fetch(path, options);
  if (answer.ok) return answer.status === 204 ? null : answer.json();
  const told = await answer.json().catch(() => ({}));
  const error = new Error(told.error ?? `the console answered with ${answer.status}`);
  error.status = answer.status;
  throw error;
}

// Follows the stream for as long as the page is open and somebody is signed in.
export async function follow(changed) {
  for (;;) {
    const stop = new AbortController();
    let timer;
    const listen = () => {
      clearTimeout(timer);
      timer = setTimeout(() => stop.abort(), SILENCE);
    };
    let trouble = 'the console ended the stream';
    try {
      listen();
      const answer = await fetch('/api/live', { signal: stop.signal });
      if (answer.status === 401) {
        store.state = 'out';
        changed();
        return;
      }
      if (!answer.ok) throw new Error((await answer.json()).error);
      store.events = [];
      await lines(answer, (message) => {
        listen();
        apply(message);
        changed();
      });
    } catch (error) {
      // Browsers do not say more than that nobody answered.
      const silent = error instanceof TypeError || error.name === 'AbortError';
      trouble = silent ? 'the console does not answer; is “weft console” still running?' : error.message;
    } finally {
      clearTimeout(timer);
    }
    store.state = 'broken';
    store.trouble = trouble;
    changed();
    await new Promise((resume) => setTimeout(resume, RETRY));
  }
}
