// @ts-check
// Shows the releases of a stack, and rolls back to one.

import { h } from './dom.js';
import { buttons, empty, link, prose, state, time } from './components.js';
import { confirm, notify, quoted, withPreview } from './dialog.js';
import { icon } from './icons.js';
import { request } from './store.js';
import { sleep } from './stream.js';

/** @type {Record<string, Health>} The states in which a release has ended. */
const ENDED = { succeeded: 'good', paused: 'bad', 'rolled-back': 'bad', superseded: 'past', cancelled: 'past' };

/** @param {string} stack */
export const releasesPath = (stack) => `/api/stacks/${encodeURIComponent(stack)}/releases`;
/** @param {string} name */
export const releaseState = (name) => state(ENDED[name] ?? 'working', name.replace('-', ' '));

/** @param {Change[]} changes */
const changeList = (changes) => h('ul.changed', {}, changes.map(({ action, service, keys }) => h('li', {}, `${action} `, h('b', {}, service), keys.map((key) => [' ', h('code', {}, key)]))));

/** @param {string} stack @param {number} number @param {import('./dialog.js').Report} report */
async function follow(stack, number, report) {
  report(`Starting release ${number}…`);
  for (;; await sleep(1_000)) {
    /** @type {Release[]} */
    const all = await request(releasesPath(stack)).catch((error) => {
      if (error.status < 500) throw error;
      report(`${error.message}; trying again`);
      return [];
    });
    const release = all.find((one) => one.number === number);
    if (release?.state === 'succeeded') return;
    if (!release) continue;
    const text = [`Release ${number}: ${release.state.replace('-', ' ')}`, ...release.reasons];
    if (ENDED[release.state]) throw new Error(text.join('; '));
    report([...text, ...release.progress].join('\n'));
  }
}

/** @param {string} stack @param {number} number 0 for the last good release before the current one. */
export const rollBackStack = (stack, number) => withPreview(`stacks/${encodeURIComponent(stack)}/releases/${number}/changes`, ({ to, changes, warnings }) => (changes.length ? confirm({
  title: `Roll ${stack} back to release ${to}?`,
  text: 'Its services get the images, secrets and settings of that release. Data and replica counts stay as they are, and no job runs again.',
  more: [changeList(changes), warnings.map((/** @type {string} */ warning) => h('p.says.calm', {}, warning))],
  line: () => `weft stack rollback ${quoted(stack)} ${to}`,
  yes: 'Roll back',
  danger: true,
  path: `stacks/${encodeURIComponent(stack)}/releases/${to}/rollback`,
  send: async (path, body, report) => {
    const { release, notes } = await request(path, body);
    if (release) await follow(stack, release, report);
    return notes;
  },
  done: () => `${stack} runs release ${to} again.`,
}) : notify(`${stack} already has the content of release ${to}.`)));

/** @param {string} stack @param {Release[]} releases @param {number} [newest] The number of the stack's newest release. */
export function releaseList(stack, releases, newest = releases[0]?.number) {
  if (!releases.length) return empty('It has no releases. Each deployment of a stack is one.');
  return h('ol.feed', {}, releases.map((release) => h('li', { 'data-key': release.number }, icon('release'),
    h('div', {},
      h('h3', {}, `Release ${release.number}`, release.message && `: ${release.message}`, ' ', releaseState(release.state)),
      h('p.quiet', {}, release.kind === 'manual' ? 'manual change' : release.kind, release.restores && ` to ${release.restores}`, release.author && ` by ${release.author}`, ', ', time(release.created),
        release.commit && [', commit ', h('code', { title: release.commit }, release.commit.replace(/^(\w{7})\w*/, '$1'))]),
      changeList(release.changes),
      [...release.reasons, ...ENDED[release.state] ? [] : release.progress].map((text) => h('p', {}, prose(text))),
      release.task && link('tasks', release.task, 'Logs of the failed task', 'logs')),
    release.can_return && release.number < newest && buttons(stack, [['Roll back to this', () => rollBackStack(stack, release.number)]]))));
}
