// @ts-check
// The dialogs for variables, secrets, configs, restores and drains.

import { h } from './dom.js';
import { facts } from './components.js';
import { confirm, quoted } from './dialog.js';
import { ago, bytes, dayAndTime } from './format.js';
import { store } from './store.js';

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

/** @param {Service} service */
const variableText = (service) => `${effect(service)}${service.stack ? ' The next deployment of its stack undoes this, unless you change the stack file too.' : ''}`;

/** @param {Service} service @param {string} name Empty for a new one. @param {SecretVariable[]} secrets Those of the service. */
export const setVariable = (service, name = '', secrets = []) => confirm({
  title: name ? `Change ${name} of ${service.name}` : `Add a variable to ${service.name}`,
  yes: 'Update',
  path: `services/${service.id}/variable`,
  form: (/** @type {{ variables: string[] }} */ { variables }) => {
    const old = variables.find((entry) => entry.startsWith(`${name}=`))?.slice(name.length + 1) ?? '';
    return {
      text: variableText(service),
      more: secrets.filter(({ reference }) => old.includes(reference))
        .map((secret) => h('p', {}, h('code', {}, secret.reference), ` stands for the value of the secret ${secret.name}. To change that value, change the secret: what you type here is not secret.`)),
      fields: [!name && { name: 'Name', input: { required: true } }, { name: 'Value', tag: 'textarea', input: { rows: 2 }, value: old, concealed: Boolean(name) }],
      // A name alone takes its value from the shell, which keeps a concealed one off the screen.
      line: (typed, value) => `weft service update ${service.name} --env-add ${quoted(name || `${typed}=${value}`)}`,
      body: (typed, value) => ({ name: name || typed, value, is_new: !name }),
      done: (typed) => `${service.name} has the new value of ${name || typed}.`,
    };
  },
});

/** @param {Service} service @param {string} name */
export const removeVariable = (service, name) => confirm({
  title: `Remove ${name} from ${service.name}?`,
  yes: 'Remove',
  danger: true,
  path: `services/${service.id}/variable`,
  known: { name },
  form: () => ({
    text: variableText(service),
    line: () => `weft service update ${service.name} --env-rm ${quoted(name)}`,
    done: () => `${service.name} no longer has ${name}.`,
  }),
});

/** @param {string} kind @param {StoredFile} file */
export const changeFile = (kind, file) => confirm({
  title: `Change ${kind} ${file.name}`,
  yes: 'Update',
  path: `${kind}s/${file.id}/update`,
  preview: kind === 'config' ? `configs/${file.id}/data` : undefined,
  // `old` is the latest version of a config that is in use.
  form: ({ version, services, max_bytes: limit }, [old] = []) => {
    const isSecret = kind === 'secret';
    // Nobody sees a line break after a typed password. A key of several lines may need its last one.
    /** @type {(text: string, chosen?: File) => Blob} */
    const data = (text, chosen) => chosen ?? new Blob([isSecret ? text.replace(/^([^\n]*)\n+$/, '$1') : text]);
    return {
      text: `This stores version ${version + 1}. ${services.length ? 'Tasks that use it are replaced, following the update settings of their service.' : 'No service uses it.'}${isSecret ? ' A line break after a single typed line is left out.' : ''}`,
      more: services.length > 0 && facts([
        ['Used by', services.join(', ')],
        ['Text below', Boolean(old?.text) && old.version !== version && `version ${old.version}, which is in use; ${version} is newer`],
      ]),
      fields: [{ name: 'New data', tag: 'textarea', input: { rows: 5, class: kind }, value: old?.text ?? '', edited: true }, { name: 'Or a file', input: { type: 'file' } }],
      mistake: (text, chosen) => {
        if (chosen && text && text !== old?.text) return 'There is both typed text and a file. Delete the text to use the file.';
        if (!chosen && /^[\r\n]+$/.test(text)) return 'The new data has only line breaks.';
        const { size } = data(text, chosen);
        return size > limit && `The new data has ${bytes(size)}, and a ${kind} can have at most ${bytes(limit)}.`;
      },
      line: (_, chosen) => `weft ${kind} update ${quoted(file.name)} ${chosen ? quoted(chosen.name) : '-'}`,
      body: data,
      done: () => `${file.name} has the new data.`,
    };
  },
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
    yes: 'Restore',
    danger: !dump,
    path: `volumes/${encodeURIComponent(volume.name)}/restore`,
    known: { at, from: target, from_node: hostname },
    form: ({ services }) => ({
      text: (name) => {
        if (dump) return 'This backup is a dump. It becomes a file in a new volume, from which you can load it.';
        return name ? `The new volume ${name} gets the data of this time. ${volume.name} stays as it is, and its tasks keep running.`
          : 'The volume goes back to this time. Its present data is kept as a spare copy, to which you can return. Restoring into a new volume stops and replaces nothing.';
      },
      more: (/** @type {string} */ name) => facts([['Data from', `${dayAndTime(at)} (${ago(at)})`], ['Source', target ?? `spare copy on ${hostname}`], ['Stopped for the switch', !dump && !name && services.join(', ')]]),
      fields: [
        { name: dump ? 'New volume' : 'Into a new volume instead (optional)', input: { required: dump } },
        !dump && siblings.length > 0 && { name: `Also restore ${siblings.join(', ')}, which the same services use`, input: { type: 'checkbox' } },
        Boolean(down) && { name: `${down} has the current data and is down: I have made sure that it is switched off`, input: { type: 'checkbox' } },
      ],
      line: (name, together, isOff) => ['weft volume restore', volume.name, together && siblings.join(' '), '--at', new Date(at).toISOString(),
        target ? `--from ${target}` : `--from-node ${hostname}`, name && `--as ${quoted(name)}`, isOff && '--force'].filter(Boolean).join(' '),
      body: (name, together, isOff) => ({ new_name: name, with: together ? siblings : [], node_is_off: isOff }),
      done: (name) => `${name || volume.name} has the data of ${dayAndTime(at)}.`,
    }),
  });
}

/** @param {ClusterNode} node */
export const drain = (node) => confirm({
  title: `Drain ${node.name}?`,
  yes: 'Drain',
  danger: true,
  path: `nodes/${node.id}/availability`,
  known: { availability: 'drain' },
  form: ({ volumes }) => {
    const tasks = [...store.tasks.values()].filter((task) => task.node === node.id && task.health !== 'past');
    const isLast = ![...store.nodes.values()].some((other) => other.id !== node.id && other.state === 'ready' && other.availability === 'active');
    return {
      text: `Its tasks move to other nodes, and it gets no new ones until you activate it again.${volumes.length ? ' A task whose volume stays here stops until then.' : ''}`,
      more: [isLast && h('p.says', {}, 'No other node can take its tasks.'), facts([['Tasks', tasks.map(({ name }) => name).join(', ') || 'none'], ['Volumes', volumes.join(', ')]])],
      fields: [volumes.length > 0 && node.state !== 'down' && { name: 'Move the volumes first. Their tasks restart once; if a volume cannot move, the node is not drained.', input: { type: 'checkbox', checked: true } }],
      line: (move) => `weft node drain ${node.name}${move ? ' --move-volumes' : ''} --wait`,
      body: (move) => ({ move_volumes: move }),
      done: () => `${node.name} is drained.`,
    };
  },
});
