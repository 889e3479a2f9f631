// @ts-check
// The dialogs for services, removals and activating a node. Each says what it will do, and shows the equivalent command.

import { confirm, quoted } from './dialog.js';
import { REPLACED, effect } from './repairs.js';
import { changes } from './spec.js';

/** @param {Service} service */
export const scale = (service) => confirm({
  title: `Scale ${service.name}`,
  yes: 'Scale',
  path: `services/${service.id}/scale`,
  form: ({ replicas }) => ({
    text: `Current number of tasks: ${replicas}.`,
    fields: [{ name: 'Tasks', value: String(replicas), input: { type: 'number', min: 0, max: 10_000, required: true } }],
    line: (count) => `weft service scale ${service.name}=${count}`,
    body: (count) => ({ replicas: Number(count) }),
    done: (count) => `${service.name} is scaled to ${count}.`,
  }),
});

/** @param {Service} service */
export const start = (service) => confirm({
  title: `Start ${service.name}?`,
  yes: 'Start',
  path: `services/${service.id}/start`,
  form: () => ({
    text: service.schedule ? 'It runs at its next scheduled time.' : 'Its tasks start with its current spec.',
    line: () => `weft service start ${service.name}`,
    done: () => `${service.name} is started.`,
  }),
});

/** @param {Service} service */
export const stop = (service) => confirm({
  title: `Stop ${service.name}?`,
  yes: 'Stop',
  danger: true,
  path: `services/${service.id}/stop`,
  form: () => ({
    text: `${service.schedule ? 'Its tasks stop, and it skips its runs' : 'All its tasks stop, and it serves nothing'} until you start it again. It keeps its spec, its number of replicas and its volumes.`,
    line: () => `weft service stop ${service.name}`,
    done: () => `${service.name} is stopped.`,
  }),
});

/** @param {Service} service */
export const restart = (service) => confirm({
  title: `Restart ${service.name}?`,
  yes: 'Restart',
  path: `services/${service.id}/restart`,
  form: () => ({
    text: REPLACED,
    line: () => `weft service restart ${service.name}`,
    done: () => `${service.name} has restarted.`,
  }),
});

/** @param {Service} service */
export const runNow = (service) => confirm({
  title: `Run ${service.name} now?`,
  yes: 'Run',
  path: `services/${service.id}/run`,
  form: () => ({
    text: `A new run starts immediately${service.running ? ', in place of the one in progress' : ''}.${service.schedule ? ' Its schedule stays as it is.' : ''}`,
    line: () => `weft service update ${service.name} --force`,
    done: () => `The run of ${service.name} has completed.`,
  }),
});

/** @param {Service} service */
export const changeImage = (service) => confirm({
  title: `Change the image of ${service.name}`,
  yes: 'Update',
  path: `services/${service.id}/image`,
  form: (shown) => ({
    text: `${effect(service)} Keep the name to get the image that its tag points to now.`,
    fields: [{ name: 'Image', value: shown.image, input: { required: true } }],
    line: (image) => `weft service update ${service.name} --image ${quoted(image)}`,
    body: (image) => ({ image }),
    done: (image) => `${service.name} is set to ${image}.`,
  }),
});

/** @param {Service} service */
export const rollBack = (service) => confirm({
  title: `Roll ${service.name} back?`,
  yes: 'Roll back',
  danger: true,
  path: `services/${service.id}/rollback`,
  preview: `services/${service.id}/spec`,
  form: (_, { rollback }) => ({
    text: `It returns to its previous spec, and keeps its number of replicas. ${rollback?.replaces_tasks ? effect(service, 'Its tasks are replaced, following its rollback settings.') : ''}`,
    more: rollback && changes(rollback),
    line: () => `weft service rollback ${service.name}`,
    done: () => `${service.name} is rolled back.`,
  }),
});

/** @param {Volume} volume */
export const backUp = (volume) => confirm({
  title: `Back up ${volume.name} now?`,
  yes: 'Back up',
  path: `volumes/${encodeURIComponent(volume.name)}/backup`,
  form: () => ({
    text: 'By default, its tasks are paused for a moment, so that the backup shows one instant. Volumes with the same target that the same tasks use are backed up with it.',
    fields: [{ name: 'Backup target', input: { placeholder: 'the volume’s own, or the only one' } }],
    line: (to) => `weft volume backup ${volume.name}${to && ` --to ${quoted(to)}`}`,
    body: (to) => ({ to }),
    done: () => `${volume.name} is backed up.`,
  }),
});

/** @type {Record<string, (object: any) => string>} */
const REMOVALS = {
  service: () => 'Its tasks stop, and its spec is deleted. Named volumes stay. This cannot be undone.',
  volume: (volume) => `Its data is deleted on all nodes after a day. ${volume.backed_up ? 'Its backups stay.' : 'It has no backup.'}`,
  image: () => 'The managers delete it.',
  secret: () => 'Its data is deleted. This cannot be undone.',
};

/** @param {string} kind */
export const remove = (kind) => (/** @type {Named} */ object) => confirm({
  title: `Remove ${kind} ${object.name}?`,
  yes: 'Remove',
  path: `${kind}s/${encodeURIComponent(object.id || object.name)}/remove`,
  leave: `${kind}s`,
  form: () => ({
    text: (REMOVALS[kind] ?? REMOVALS.secret)(object),
    fields: [['volume', 'service'].includes(kind) && { name: 'Type its name to confirm', expected: object.name }],
    // The name of an image may stand for several.
    line: () => `weft ${kind} rm ${quoted(kind === 'image' ? object.id : object.name)}`,
    done: () => `${object.name} is removed.`,
  }),
});

/** @param {ClusterNode} node */
export const activate = (node) => confirm({
  title: `Activate ${node.name}?`,
  yes: 'Activate',
  path: `nodes/${node.id}/availability`,
  known: { availability: 'active' },
  form: () => ({
    text: 'It accepts new tasks again. Tasks that run on other nodes stay there. A drain that is in progress ends.',
    line: () => `weft node update ${node.name} --availability active`,
    done: () => `${node.name} is active again.`,
  }),
});
