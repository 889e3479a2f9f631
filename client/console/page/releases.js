// @ts-check
// Shows the releases of a stack, and rolls back to one.

import { h } from './dom.js';
import { buttons, empty, link, prose, state, time } from './components.js';
import { confirm, quoted } from './dialog.js';
import { icon } from './icons.js';

/** @type {Record<string, Health>} The states in which a release has ended. */
const ENDED = { succeeded: 'good', paused: 'bad', 'rolled-back': 'bad', superseded: 'past', cancelled: 'past' };

/** @param {string} stack */
export const releasesPath = (stack) => `/api/stacks/${encodeURIComponent(stack)}/releases`;
/** @param {string} name */
export const releaseState = (name) => state(ENDED[name] ?? 'working', name.replace('-', ' '));

/** @param {Change[]} changes */
const changeList = (changes) => h('ul.changed', {}, changes.map(({ action, service, keys }) => h('li', {}, `${action} `, h('b', {}, service), keys.map((key) => [' ', h('code', {}, key)]))));

/** @param {Release} release @param {number} newest */
export const canReturn = (release, newest) => release.can_return && release.number < newest;

/** @param {string} stack @param {number} number 0 for the last good release before the current one. */
export const rollBackStack = (stack, number) => confirm({
  title: `Roll ${stack} back${number ? ` to release ${number}` : ''}?`,
  yes: 'Roll back',
  danger: true,
  path: `stacks/${encodeURIComponent(stack)}/releases/${number}/rollback`,
  preview: `stacks/${encodeURIComponent(stack)}/releases/${number}/changes`,
  form: (_, { to, changes, warnings }) => ({
    text: `Its services get the images, secrets and settings of release ${to}. Data and replica counts stay as they are, and no job runs again.`,
    more: [changes.length > 0 && changeList(changes), warnings.map((/** @type {string} */ warning) => h('p.says.calm', {}, warning))],
    mistake: () => !changes.length && `${stack} already has the content of release ${to}.`,
    line: () => `weft stack rollback ${quoted(stack)} ${to}`,
    done: () => `${stack} runs release ${to} again.`,
  }),
});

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
    canReturn(release, newest) && buttons(stack, [['Roll back to this', () => rollBackStack(stack, release.number)]]))));
}
