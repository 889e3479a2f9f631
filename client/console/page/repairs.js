// @ts-check
// Changes whose dialog waits for the outcome: variables, secrets, restores and drains.

import { h } from './dom.js';
import { facts } from './components.js';
import { confirm, quoted, withPreview } from './dialog.js';
import { ago, dayAndTime, plural } from './format.js';
import { find, isLive, request, store } from './store.js';
import { sleep, stream } from './stream.js';

/** @typedef {import('./dialog.js').Report} Report */

// In milliseconds: between two looks at the page's state, and until a change that has not shown there was none.
const POLL = 300;
const UNCHANGED = 6_000;
export const REPLACED = 'Its tasks are replaced, following its update settings. Data outside of mounts is lost.';

/**
 * What a new spec does to the tasks.
 * @param {Service} service
 */
export function effect(service, replaced = REPLACED) {
  if (service.stopped) return 'It is stopped, so this takes effect when you start it.';
  if (service.schedule) return 'This takes effect with its next run.';
  return service.mode.endsWith('job') ? 'The job runs again.' : replaced;
}

/** @param {Report} report @param {() => string} pending Says what is left to do; empty if nothing is. */
async function until(report, pending) {
  for (;;) {
    const step = isLive() ? pending() : 'Waiting for the connection to the cluster…';
    if (!step) return;
    report(step);
    await sleep(POLL);
  }
}

/** @param {Service} old @param {number} sent @param {boolean} isRollback */
function rollout(old, sent, isRollback) {
  const service = store.services.get(old.id);
  if (!service) throw new Error(`${old.name} was removed.`);
  const { name, update } = service;
  if (service.changed === old.changed && store.seen < sent + UNCHANGED) return `Updating ${name}…`;
  if (service.stopped || service.completed !== null) return '';
  if (update?.paused) throw new Error(`The update of ${name} is paused: ${update.message}`);
  if (!isRollback && update?.state === 'rolled back' && update.started !== old.update?.started) throw new Error(`${name} was rolled back: ${update.message}`);
  const isBehind = [...store.tasks.values()].some((task) => task.service === old.id && task.wanted && task.outdated && task.health !== 'past');
  return update?.active || isBehind || service.running < service.wanted ? `${name}: ${service.says || 'replacing its tasks'}` : '';
}

/**
 * Sends a change, and waits until these services run with it.
 * @param {string[]} names
 * @returns {(path: string, body: unknown, report: Report) => Promise<string[]>}
 */
export const updating = (names, isRollback = false) => async (path, body, report) => {
  const before = names.flatMap((name) => find(store.services, name) ?? []);
  const notes = await request(path, body);
  const sent = Date.now();
  await until(report, () => before.map((old) => rollout(old, sent, isRollback)).filter(Boolean).join('\n'));
  return notes;
};

/** @param {string} path @param {object} body @param {Report} report */
export async function runJob(path, body, report) {
  /** @type {{ step?: string, done_bytes?: number, total_bytes?: number, notes?: string[], error?: string }} */
  let last = {};
  let started = false;
  await stream(path, {
    body,
    opened: () => { started = true; report('Starting…'); },
    take: (line) => {
      last = JSON.parse(line);
      if (last.step) report(last.step, last.total_bytes && (last.done_bytes ?? 0) / last.total_bytes);
    },
  }).catch((error) => { if (!started) throw error; });
  if (last.notes) return last.notes;
  throw new Error(last.error ?? 'The connection was lost, so the outcome is unknown: see Volumes and Nodes.');
}

/** @param {Service} service */
const variableText = (service) => `${effect(service)}${service.stack ? ' The next deployment of its stack undoes this, unless you change the stack file too.' : ''}`;

/** @param {Service} service @param {SecretVariable[]} secrets Those in its present value. */
export const setVariable = (service, known = '', old = '', secrets = []) => confirm({
  title: known ? `Change ${known} of ${service.name}` : `Add a variable to ${service.name}`,
  text: variableText(service),
  more: secrets.map(({ name, reference }) => h('p', {}, h('code', {}, reference), ` stands for the value of the secret ${name}. To change that value, change the secret: what you type here is not secret.`)),
  fields: [!known && { name: 'Name', input: { required: true } }, { name: 'Value', tag: 'textarea', input: { rows: 2, autofocus: true }, content: old }],
  line: (name, value) => `weft service update ${service.name} --env-add ${quoted(`${known || name}=${value}`)}`,
  yes: 'Update',
  path: `services/${service.id}/variable`,
  body: (name, value) => ({ name: known || name, value }),
  send: updating([service.name]),
  done: (name) => `${service.name} has the new value of ${known || name}.`,
});

/** @param {Service} service @param {string} name */
export const removeVariable = (service, name) => confirm({
  title: `Remove ${name} from ${service.name}?`,
  text: variableText(service),
  line: () => `weft service update ${service.name} --env-rm ${quoted(name)}`,
  yes: 'Remove',
  danger: true,
  path: `services/${service.id}/variable`,
  body: () => ({ name }),
  send: updating([service.name]),
  done: () => `${service.name} no longer has ${name}.`,
});

/** @param {string} kind @param {StoredFile} file @param {{ version: number, text: string | null }} [old] The latest version of a config that is in use. */
export const changeFile = (kind, file, old) => confirm({
  title: `Change ${kind} ${file.name}`,
  text: `This stores version ${file.version + 1}. ${file.services.length ? 'Tasks that use it are replaced, following the update settings of their service.' : 'No service uses it.'}`,
  more: file.services.length > 0 && facts([
    ['Used by', file.services.join(', ')],
    ['Text below', Boolean(old?.text) && old?.version !== file.version && `version ${old?.version}, which is in use; ${file.version} is newer`],
  ]),
  fields: [{ name: 'New data', tag: 'textarea', input: { rows: 5, class: kind }, content: old?.text ?? '' }, { name: 'Or a file', input: { type: 'file' } }],
  line: (_, chosen) => `weft ${kind} update ${quoted(file.name)} ${chosen ? quoted(chosen.name) : '-'}`,
  yes: 'Update',
  path: `${kind}s/${file.id}/update`,
  body: (text, chosen) => chosen ?? text,
  send: async (...change) => (await updating(file.services)(...change)).map((name) => `${name} is updated.`),
  done: () => `${file.name} has the new data.`,
});

/**
 * @param {Volume} volume
 * @param {{ at: number, target?: string, hostname?: string, dump?: boolean }} source A backup, or a spare copy.
 * @param {Volume[]} all
 */
export function restore(volume, { at, target, hostname, dump }, all) {
  const siblings = all.filter((other) => other.name !== volume.name && other.backed_up && other.services.some((name) => volume.services.includes(name))).map(({ name }) => name);
  const down = volume.places.find((copy) => copy.node_down)?.hostname;
  confirm({
    title: `Restore ${volume.name}?`,
    text: dump ? 'This backup is a dump. It becomes a file in a new volume, from which you can load it.'
      : 'The volume goes back to this time. Its present data is kept as a spare copy, to which you can return. Restoring into a new volume stops and replaces nothing.',
    more: facts([['Data from', `${dayAndTime(at)} (${ago(at)})`], ['Source', target ?? `spare copy on ${hostname}`], ['Stopped for the switch', !dump && volume.services.join(', ')]]),
    fields: [
      { name: dump ? 'New volume' : 'Into a new volume instead (optional)', input: { required: dump, autofocus: false } },
      !dump && siblings.length > 0 && { name: `Also restore ${siblings.join(', ')}, which the same services use`, input: { type: 'checkbox' } },
      Boolean(down) && { name: `${down} has the current data and is down: I have made sure that it is switched off`, input: { type: 'checkbox' } },
    ],
    line: (name, together, isOff) => ['weft volume restore', volume.name, together && siblings.join(' '), '--at', new Date(at).toISOString(),
      target ? `--from ${target}` : `--from-node ${hostname}`, name && `--as ${quoted(name)}`, isOff && '--force'].filter(Boolean).join(' '),
    yes: 'Restore',
    danger: !dump,
    path: `volumes/${encodeURIComponent(volume.name)}/restore`,
    body: (name, together, isOff) => ({ at, from: target, from_node: hostname, new_name: name, with: together ? siblings : [], node_is_off: isOff }),
    send: runJob,
    done: (name) => `${name || volume.name} has the data of ${dayAndTime(at)}.`,
  });
}

/** @param {ClusterNode} node */
export const drain = (node) => withPreview(`nodes/${node.id}/volumes`, (/** @type {string[]} */ volumes) => {
  const left = () => [...store.tasks.values()].filter((task) => task.node === node.id && task.health !== 'past');
  const isDown = node.state === 'down';
  const isLast = ![...store.nodes.values()].some((other) => other.id !== node.id && other.state === 'ready' && other.availability === 'active');
  confirm({
    title: `Drain ${node.name}?`,
    text: `Its tasks move to other nodes, and it gets no new ones until you activate it again.${volumes.length ? ' A task whose volume stays here stops until then.' : ''}`,
    more: [isLast && h('p.says', {}, 'No other node can take its tasks.'), facts([['Tasks', left().map(({ name }) => name).join(', ') || 'none'], ['Volumes', volumes.join(', ')]])],
    fields: [volumes.length > 0 && !isDown && { name: 'Move the volumes first. Their tasks restart once; if a volume cannot move, the node is not drained.', input: { type: 'checkbox', checked: true, autofocus: false } }],
    line: (move) => `weft node drain ${node.name}${move ? ' --move-volumes' : ''}`,
    yes: 'Drain',
    danger: true,
    path: `nodes/${node.id}`,
    body: (move) => move,
    send: async (path, move, report) => {
      const notes = await (move ? runJob(`${path}/drain`, {}, report) : request(`${path}/availability`, { availability: 'drain' }));
      const sent = Date.now();
      await until(report, () => {
        if (store.nodes.get(node.id)?.availability !== 'drain' && store.seen > sent + UNCHANGED) throw new Error(`${node.name} is no longer being drained.`);
        const tasks = isDown ? [] : left();
        return tasks.length ? [`${plural(tasks.length, 'task')} left`, ...tasks.slice(0, 3).map(({ name, says }) => `${name}: ${says || 'stopping'}`), ...notes].join('\n') : '';
      });
      return notes;
    },
    done: () => `${node.name} is drained.`,
  });
});
