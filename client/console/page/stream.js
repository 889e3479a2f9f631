// @ts-check
// Reads the console's streams, which have one JSON object on each line.

// The console sends something every four seconds. After this many milliseconds, the connection has stalled.
const TIMEOUT = 12_000;
const WAKE_CHECK = 1_000;
const HINT = location.protocol === 'http:' ? '; is “weft console” still running?' : '';
export const SILENT = `the console is not responding${HINT}`;

/** @typedef {{ take: (line: string) => void, opened?: () => void, signal?: AbortSignal, body?: object, endless?: boolean }} Reader */

/**
 * The errors of routers and proxies are not JSON.
 * @param {Response} response
 */
export async function failure(response) {
  const result = await response.json().catch(() => ({}));
  return Object.assign(new Error(result.error ?? `the console responded with ${response.status}`), { status: response.status });
}

/**
 * Resolves to false if the socket was refused. Browsers do not say why.
 * @param {string} path @param {AbortSignal} signal @param {() => void} opened @param {(bytes: Uint8Array) => void} feed
 * @returns {Promise<boolean>}
 */
const overSocket = (path, signal, opened, feed) => new Promise((resolve, reject) => {
  const socket = new WebSocket(location.origin.replace('http', 'ws') + path);
  socket.binaryType = 'arraybuffer';
  socket.onclose = () => resolve(false);
  socket.onopen = () => {
    socket.onclose = ({ wasClean }) => (wasClean ? resolve(true) : reject(new Error(SILENT)));
    opened();
  };
  socket.onmessage = ({ data }) => feed(new Uint8Array(data));
  signal.addEventListener('abort', () => {
    socket.close();
    reject(signal.reason);
  });
});

/**
 * Calls `take` with each line until the stream ends. Throws if it is refused, breaks or stalls.
 * @param {string} path @param {Reader} reader
 */
export async function stream(path, { take, opened = () => {}, signal, body, endless }) {
  const stop = new AbortController();
  const decoder = new TextDecoder();
  let [rest, timer, heard] = ['', 0, Date.now()];
  const stalled = () => stop.abort(new Error(SILENT));
  /** @param {Uint8Array} [bytes] */
  const feed = (bytes) => {
    clearTimeout(timer);
    timer = setTimeout(stalled, TIMEOUT);
    heard = Date.now();
    const lines = (rest + decoder.decode(bytes, { stream: true })).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) if (line) take(line);
  };
  signal?.addEventListener('abort', () => stop.abort(), { signal: stop.signal });
  try {
    // A change may wait longer for a leader.
    if (!body) feed();
    if (endless) {
      // Timers stand still while the machine sleeps, but its clock does not.
      const check = setInterval(() => Date.now() - heard > TIMEOUT && stalled(), WAKE_CHECK);
      stop.signal.addEventListener('abort', () => clearInterval(check));
      if (await overSocket(path, stop.signal, opened, feed)) return;
      // A plain request says why, or works behind a proxy without WebSockets. All tabs share six of these.
      const release = () => document.hidden && stop.abort(new Error('the tab was in the background'));
      document.addEventListener('visibilitychange', release, { signal: stop.signal });
      release();
    }
    const response = await fetch(path, { signal: stop.signal, ...body && { method: 'POST', body: body instanceof Blob ? body : JSON.stringify(body) } });
    if (!response.ok || !response.body) throw await failure(response);
    opened();
    const reader = response.body.getReader();
    for (let read = await reader.read(); !read.done; read = await reader.read()) feed(read.value);
  } catch (error) {
    if (stop.signal.aborted) throw stop.signal.reason;
    throw error instanceof TypeError ? new Error(SILENT) : error;
  } finally {
    clearTimeout(timer);
    stop.abort();
  }
}

/** @param {number} milliseconds */
export const sleep = (milliseconds) => new Promise((resume) => { setTimeout(resume, milliseconds); });
