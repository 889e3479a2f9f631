// @ts-check
// Shows the managers' problems: all of them, and one with what led to it. Notifications link to that page.

import { h } from './dom.js';
import { rollBack } from './actions.js';
import { address, buttons, command, empty, facts, joined, link, problemAddress, problemHealth, prose, section, stackLink, state, time } from './components.js';
import { confirm, quoted } from './dialog.js';
import { ago, capitalized, clock, duration } from './format.js';
import { icon } from './icons.js';
import { outside } from './missing.js';
import { parameter } from './parameters.js';
import { releaseList, releasesPath, rollBackStack } from './releases.js';
import { remote, withRemote } from './remote.js';
import { hasQuorum, isLive, mayChange, store } from './store.js';
import { entries, entryList, logsAround } from './timeline.js';

// Problems in a list that show the last lines of a task. Each costs a request to its node.
const WITH_LINES = 3;
const MUTE_HOURS = [[1, '1 hour'], [8, '8 hours'], [24, '1 day'], [168, '1 week']];

/** @param {Problem} problem */
const mute = ({ key, title, muted }) => confirm({
  title: muted ? 'Unmute this problem?' : 'Mute this problem?',
  yes: muted ? 'Unmute' : 'Mute',
  path: 'problems/mute',
  known: { key, duration_ms: 0 },
  form: () => ({
    text: `${title}. ${muted ? 'It causes notifications again.' : 'It stays in the list, but nobody is notified unless it gets worse.'}`,
    fields: muted ? [] : [
      { name: 'For', tag: 'select', content: MUTE_HOURS.map(([value, text]) => h('option', { value }, text)) },
      { name: 'Reason (optional)', input: { maxlength: 300 } },
    ],
    line: (hours, reason) => (muted ? `weft problem unmute ${quoted(key)}` : `weft problem mute ${quoted(key)} --for ${hours}h${reason && ` --reason=${quoted(reason)}`}`),
    body: (hours = 0, reason = '') => ({ duration_ms: Number(hours) * 3_600_000, reason }),
    done: () => `The problem is ${muted ? 'no longer ' : ''}muted.`,
  }),
});

/** @param {Problem} problem */
const muteButton = (problem) => problem.key && hasQuorum() && !(problem.muted && !problem.muted_until) && buttons(problem, [[problem.muted ? 'Unmute' : 'Mute', mute]]);
/** @param {Problem} problem */
const mutedText = ({ muted, muted_until: until, muted_by: by, mute_reason: reason }) => muted && (until ? `by ${by} until ${clock(until)}${reason && `: ${reason}`}` : `by ${by || 'the label weft.problems.mute'}`);
/** @param {Problem} problem */
const remedy = (problem) => problem.remedy && h('p.remedy', {}, prose(problem.remedy), ' ', problem.command && command(problem.command));

/** @param {Subject} subject */
function objectPage({ kind, id, name }) {
  if (kind === 'certificate') return '#/routes';
  return ['node', 'service', 'stack', 'volume'].includes(kind) && address(`${kind}s`, (kind !== 'volume' && id) || name);
}

/** @param {Problem[]} all */
export const problemList = (all, isBrief = false) => all.length > 0 && h('ul.feed.problems', { 'data-key': 'problems' }, all.map((problem, index) => {
  const href = problem.key ? problemAddress(problem.key) : objectPage(problem);
  return h(`li.${problem.muted ? 'past' : problemHealth(problem)}`, { 'data-key': problem.key || problem.title }, icon('problems'),
    h('div', {},
      h('h3', {}, h(href ? 'a' : 'span', { href }, problem.title), ' ', problem.since > 0 && h('small', {}, time(problem.since)), problem.muted && h('small', {}, `, muted ${mutedText(problem)}`)),
      h('p', {}, prose(problem.why)),
      !isBrief && [problem.task && index < WITH_LINES && h('weft-last-lines', { target: problem.task, lines: 5 }), remedy(problem)]),
    h('span.buttons', {}, !isBrief && muteButton(problem), href && h('a.button', { href }, 'Investigate')));
}));

// An empty list means health only while it is current.
export const allClear = () => (isLive() && hasQuorum()
  ? h('p.all-clear', {}, icon('good'), 'Nothing needs attention')
  : h('p.says.calm', {}, 'It is unknown whether anything needs attention now.'));

/** @returns {View} */
export function problemsView() {
  const ended = entries()?.filter((entry) => entry.what === 'problem' && entry.ended).slice(0, 10) ?? [];
  return {
    title: 'Problems',
    content: [
      problemList(store.problems.filter(({ muted }) => !muted)) || allClear(),
      section('Muted', problemList(store.problems.filter(({ muted }) => muted))),
      section('Ended', ended.length > 0 && entryList(ended, true), h('a', { href: '#/history' }, 'The whole week')),
    ],
  };
}

/** @param {string} text @param {string} action @param {() => void} open */
const offer = (text, action, open) => h('div.offer', { 'data-key': 'offer' }, h('p', {}, text), action && mayChange() && h('button.primary', { type: 'button', onclick: open }, `${action}…`));

/**
 * Names the last change before a problem, and offers to undo it unless that is done, or another change has ended the problem.
 * @param {Subject} subject @param {number} began @param {Release[]} releases
 */
function lastChange({ key, kind, id, name, stacks: [stack] }, began, releases) {
  const own = releases.filter(({ changes }) => kind === 'stack' || changes.some(({ service }) => service === name));
  const last = own.find(({ created }) => created <= began);
  if (!last) {
    const service = store.services.get(id);
    const changed = service?.update?.started ?? Infinity;
    return service?.has_previous && changed <= began && service.update?.state !== 'rolled back'
      && offer(`${name} was updated ${duration(began - changed)} before this began.`, `Roll ${name} back`, () => rollBack(service));
  }
  const text = `Release ${last.number}${last.message && ` (${last.message})`} changed ${name} ${duration(began - last.created)} before this began.`;
  const later = own.find((release) => release.number > last.number && release.state !== 'rolled-back');
  const note = later ? ` Release ${later.number} has changed it since.` : last.state === 'rolled-back' ? ' It was rolled back automatically.' : '';
  const good = releases.find((release) => release.number < last.number && release.can_return && release.state === 'succeeded')?.number;
  const isUndone = last.state === 'rolled-back' || (later && (later.restores === good || !store.problems.some((one) => one.key === key)));
  return offer(text + note, good && !isUndone ? `Roll back to release ${good}` : '', () => rollBackStack(stack, good ?? 0));
}

/** @param {string} key @returns {View} */
export function problemView(key) {
  const { data } = remote('/api/history');
  /** @type {Entry[]} */
  const times = data?.entries.filter((/** @type {Entry} */ one) => one.what === 'problem' && one.key === key) ?? [];
  const asked = times.find(({ at, ended }) => ended && String(at) === parameter('at'));
  const active = asked ? undefined : store.problems.find((one) => one.key === key);
  const entry = asked ?? (active ? times.find(({ ended }) => !ended) : times[0]);
  const subject = active ?? entry;
  if (!subject && data && store.me.stack) return outside();
  if (!subject) return { title: 'Problem', content: withRemote('/api/history', () => empty(['There is no such problem now, and none in the last week that you may see. ', h('a', { href: '#/problems' }, 'All problems')])) };
  const began = active?.since ?? entry?.at ?? 0;
  const [task, logs, page] = [entry?.task || subject.task, logsAround(subject, began), objectPage(subject)];
  const stack = logs && subject.stacks[0];
  /** @type {{ data?: Release[], error?: string }} */
  const { data: releases, error } = stack ? remote(releasesPath(stack)) : { data: [] };
  const before = releases?.filter(({ created }) => created <= began).slice(0, 3) ?? [];
  const others = times.filter((one) => one !== entry).slice(0, 10);
  return {
    title: subject.title,
    aside: active ? [state(problemHealth(active), active.muted ? 'muted' : 'ongoing'), muteButton(active)] : state(entry?.ended ? 'good' : 'past', entry?.ended ? 'ended' : 'no longer listed'),
    content: [
      h(`div.says${active ? `.${problemHealth(active)}` : '.past'}`, {}, !active && h('p', {}, 'At that time:'), (active ? [active.why] : entry?.details)?.map((text) => h('p', {}, prose(text))), active && remedy(active)),
      releases && lastChange(subject, began, releases),
      section('Output of its task', task && h('weft-last-lines', { target: task, lines: 200, explain: true }), link('tasks', task, 'All its logs', 'logs')),
      section('Details', facts([
        [capitalized(subject.kind.replace('-', ' ')), page ? h('a', { href: page }, subject.name) : subject.name],
        ['Stack', subject.kind !== 'stack' && joined(subject.stacks.map(stackLink))],
        ['Failing paths', key.startsWith('requests-failing/') && link('routes', subject.name, 'Response times')],
        ['Began', began > 0 && `${clock(began)} (${ago(began)})`],
        ['Ended', entry?.ended ? `${clock(entry.ended)}, after ${duration(entry.ended - began)}` : ''],
        ['Muted', active && mutedText(active)],
      ])),
      section('Releases before it', error ? h('p.says', {}, error) : stack && before.length > 0 && releaseList(stack, before, releases?.[0].number), stack && link('stacks', stack, 'All releases', 'releases')),
      section('Logs when it began', logs && h('weft-last-lines', { [subject.kind === 'stack' ? 'stack' : 'target']: subject.id || subject.name, until: began + 10_000, lines: 30, explain: true }), h('a', { href: logs }, 'Open the logs')),
      section('Other times this week', others.length > 0 && entryList(others, true)),
    ],
  };
}
