// @ts-check
// Shows an object that the user's cluster does not list. The logs of a removed one may still be there.

import { h, refresh } from './dom.js';
import { read } from './log-lines.js';
import { visit } from './parameters.js';
import { missedBy, untilReadable } from './remote.js';
import { store } from './store.js';
import { empty } from './tables.js';

/**
 * The one page for all that a user of one stack cannot see. It is the same whether the object exists or not.
 * @returns {View}
 */
export function outside() {
  const { stack } = store.me;
  return {
    title: 'Not found',
    content: empty(['You are limited to the stack ', h('a', { href: `#/stacks/${encodeURIComponent(stack)}` }, stack), '. This is not part of it, or does not exist.']),
  };
}

/** @param {string} kind @param {unknown} [more] */
export const gone = (kind, more) => empty([`This ${kind.toLowerCase()} does not exist, or was removed. `, more]);

/** @param {string} kind @param {unknown} [more] @returns {View} */
export const missing = (kind, more) => (store.me.stack ? outside() : { title: kind, content: gone(kind, more) });

/** @type {{ visit: number, hasLogs?: boolean, error?: Error & { status?: number } }} The answer for the view that is open. */
let asked = { visit: -1 };

/** @param {string} target */
async function askForLogs(target) {
  /** @type {typeof asked} */
  const answer = { visit: visit() };
  asked = answer;
  const { signal } = new AbortController();
  while (answer.visit === visit()) {
    // Managers refuse unless the user may read a record or a line of it.
    answer.error = await read({ target, tail: 1 }, signal, () => {}).then(() => undefined, (error) => error);
    answer.hasLogs = !answer.error;
    refresh();
    if (!answer.error) return;
    const nodes = missedBy(answer.error);
    if (!nodes.length && (answer.error.status ?? 500) < 500) return;
    await untilReadable(nodes, signal);
  }
}

/**
 * Shows the `view` of a service or task that is not listed, if it has left logs that the user may read.
 * @param {string} kind @param {string} target @param {() => View} view @returns {View}
 */
export function ifRemoved(kind, target, view) {
  if (asked.visit !== visit()) askForLogs(target);
  const { hasLogs, error } = asked;
  if (hasLogs) return view();
  if (!error) return { title: kind, content: h('p.quiet', {}, 'Loading…') };
  // The refusal names the nodes that did not answer.
  if (error.status === 404) return missing(kind, `About its logs, the managers say: ${error.message}`);
  return { title: kind, content: h('p.says', {}, `Cannot look for its logs: ${error.message}`) };
}
