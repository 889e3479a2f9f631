// Confirmation dialogs for changes. Each says what it will do, and shows the equivalent command.

import { h } from './dom.js';
import { request } from './store.js';
import { command } from './components.js';
import { expire } from './remote.js';

// How long a notice without warnings stays, in milliseconds.
const NOTICE = 6_000;
let timer;

function notify(text, notes) {
  const notice = document.querySelector('#notice');
  const close = () => notice.replaceChildren();
  clearTimeout(timer);
  notice.replaceChildren(h('span', {}, text, notes.map((note) => h('span', {}, note))), h('button.small', { type: 'button', onclick: close }, 'Close'));
  if (!notes.length) timer = setTimeout(close, NOTICE);
}

const quoted = (word) => (/^[\w./:=,@%+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

// Opens a dialog that posts to `path`. `line`, `body` and `done` get the value of its field.
// `leave` is the page to go to if the change removes the object.
function confirm({ title, text, more, field, line, yes, path, body = () => ({}), done, leave, danger = leave }) {
  const error = h('p.says', { role: 'alert' });
  const value = () => input?.value.trim();
  const isAllowed = () => !field?.expected || value() === field.expected;
  const input = field && h('input', {
    autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false', autofocus: true, ...field.input,
    oninput: () => {
      shown.replaceChildren(command(line(value())));
      submit.disabled = !isAllowed();
    },
  });
  const shown = h('p', {}, command(line(value())));
  const submit = h(`button.${danger ? 'danger' : 'primary'}`, { type: 'submit', disabled: !isAllowed() }, yes);
  const dialog = h('dialog', { 'aria-labelledby': 'question' },
    h('form', {
      onsubmit: async (event) => {
        event.preventDefault();
        submit.disabled = true;
        error.textContent = '';
        const [sent, from] = [value(), location.hash];
        try {
          notify(done(sent), await request(`/api/${path}`, body(sent)));
          dialog.close();
          if (leave && location.hash === from) location.hash = `#/${leave}`;
          expire();
        } catch (failure) {
          error.textContent = failure.message;
          submit.disabled = false;
          if (!dialog.open) notify(`${yes} failed.`, [failure.message]);
        }
      },
    },
    h('h2', { id: 'question' }, title),
    h('p', {}, text), more,
    field && h('p', {}, h('label', {}, field.name, input)),
    h('p.quiet', {}, 'Equivalent command:'), shown, error,
    h('div.buttons', {}, h('button', { type: 'button', autofocus: !field, onclick: () => dialog.close() }, 'Cancel'), submit)));
  dialog.addEventListener('close', () => dialog.remove());
  addEventListener('hashchange', () => dialog.close(), { once: true });
  document.body.append(dialog);
  dialog.showModal();
}

// Opens a dialog that needs the service's spec as it is now.
const withSpec = (open) => (service) => request(`/api/services/${service.id}/spec`)
  .then((spec) => open(service, spec), (error) => notify(`Cannot read ${service.name}.`, [error.message]));

const REPLACED = 'Its tasks are replaced, following its update settings. Data outside of mounts is lost.';

// What a new spec does to the tasks.
function effect(service, replaced) {
  if (service.stopped) return 'It is stopped, so this takes effect when you start it.';
  if (service.schedule) return 'This takes effect with its next run.';
  return service.mode.endsWith('job') ? 'The job runs again.' : replaced;
}

export const scale = (service) => confirm({
  title: `Scale ${service.name}`,
  text: `Current number of tasks: ${service.wanted}.`,
  field: { name: 'Tasks', input: { type: 'number', min: 0, max: 10_000, required: true, value: service.wanted } },
  line: (count) => `weft service scale ${service.name}=${count}`,
  yes: 'Scale',
  path: `services/${service.id}/scale`,
  body: (count) => ({ replicas: Number(count) }),
  done: (count) => `${service.name} is scaled to ${count}.`,
});

export const start = (service) => confirm({
  title: `Start ${service.name}?`,
  text: service.schedule ? 'It runs at its next scheduled time.' : 'Its tasks start with its current spec.',
  line: () => `weft service start ${service.name}`,
  yes: 'Start',
  path: `services/${service.id}/start`,
  done: () => `${service.name} is started.`,
});

export const stop = (service) => confirm({
  title: `Stop ${service.name}?`,
  text: `${service.schedule ? 'Its tasks stop, and it skips its runs' : 'All its tasks stop, and it serves nothing'} until you start it again. It keeps its spec, its number of replicas and its volumes.`,
  line: () => `weft service stop ${service.name}`,
  yes: 'Stop',
  danger: true,
  path: `services/${service.id}/stop`,
  done: () => `${service.name} is stopping.`,
});

export const restart = (service) => confirm({
  title: `Restart ${service.name}?`,
  text: REPLACED,
  line: () => `weft service restart ${service.name}`,
  yes: 'Restart',
  path: `services/${service.id}/restart`,
  done: () => `${service.name} is restarting.`,
});

export const runNow = (service) => confirm({
  title: `Run ${service.name} now?`,
  text: `A new run starts immediately${service.running ? ', in place of the one in progress' : ''}.${service.schedule ? ' Its schedule stays as it is.' : ''}`,
  line: () => `weft service update ${service.name} --force`,
  yes: 'Run',
  path: `services/${service.id}/run`,
  done: () => `A run of ${service.name} is starting.`,
});

export const changeImage = withSpec((service, spec) => confirm({
  title: `Change the image of ${service.name}`,
  text: `${effect(service, REPLACED)} Keep the name to get the image that its tag points to now.`,
  field: { name: 'Image', input: { required: true, value: spec.image } },
  line: (image) => `weft service update ${service.name} --image ${quoted(image)}`,
  yes: 'Update',
  path: `services/${service.id}/image`,
  body: (image) => ({ image }),
  done: (image) => `${service.name} is set to ${image}.`,
}));

// What a rollback removes and adds.
export const changes = (rollback) => (rollback.changes.length
  ? h('dl.settings.changes', {}, rollback.changes.map(({ name, removed, added }) => h('div', {}, h('dt', {}, name),
    h('dd', {}, removed.map((text) => h('del', {}, text)), added.map((text) => h('ins', {}, text))))))
  : h('p.quiet', {}, 'No setting would change. A restart counts as an update too.'));

export function rollBackStack({ stack, number }) {
  const release = `stacks/${encodeURIComponent(stack)}/releases/${number}`;
  return request(`/api/${release}/changes`).then((planned) => (planned.changes.length ? confirm({
    title: `Roll ${stack} back to release ${number}?`,
    text: 'Its services get the images, secrets and settings of that release. Data and replica counts stay as they are, and no job runs again.',
    more: [
      h('dl.settings', {}, planned.changes.map(([what, keys]) => h('div', {}, h('dt', {}, what), h('dd', {}, keys.join(', '))))),
      planned.warnings.map((warning) => h('p.says', {}, warning)),
    ],
    line: () => `weft stack rollback ${quoted(stack)} ${number}`,
    yes: 'Roll back',
    danger: true,
    path: `${release}/rollback`,
    done: () => `${stack} is rolling back to release ${number}.`,
  }) : notify(`${stack} already has the content of release ${number}.`, [])), (error) => notify(`Cannot roll back ${stack}.`, [error.message]));
}

export const rollBack = withSpec((service, { rollback }) => confirm({
  title: `Roll ${service.name} back?`,
  text: `It returns to its previous spec, and keeps its number of replicas. ${rollback?.replaces_tasks ? effect(service, 'Its tasks are replaced, following its rollback settings.') : ''}`,
  more: rollback && changes(rollback),
  line: () => `weft service rollback ${service.name}`,
  yes: 'Roll back',
  path: `services/${service.id}/rollback`,
  done: () => `${service.name} is rolled back.`,
}));

export const backUp = (volume) => confirm({
  title: `Back up ${volume.name} now?`,
  text: 'By default, its tasks are paused for a moment, so that the backup shows one instant. Volumes with the same target that the same tasks use are backed up with it.',
  field: { name: 'Backup target', input: { placeholder: 'the volume’s own, or the only one' } },
  line: (to) => `weft volume backup ${volume.name}${to && ` --to ${quoted(to)}`}`,
  yes: 'Back up',
  path: `volumes/${encodeURIComponent(volume.name)}/backup`,
  body: (to) => ({ to }),
  done: () => `The backup of ${volume.name} has started.`,
});

const REMOVALS = {
  service: () => 'Its tasks stop, and its spec and its output are deleted. Named volumes stay. This cannot be undone.',
  volume: (volume) => `Its data is deleted on all nodes. This cannot be undone, and is refused while a service uses it. ${volume.backed_up ? 'Its backups stay.' : 'It has no backup.'}`,
  image: () => 'The managers delete it. This is refused while a service runs it, or would after a rollback.',
  secret: () => 'Its data is deleted. This cannot be undone, and is refused while a service uses it.',
};

export const remove = (kind) => (object) => confirm({
  title: `Remove ${kind} ${object.name}?`,
  text: (REMOVALS[kind] ?? REMOVALS.secret)(object),
  field: kind === 'volume' ? { name: 'Type its name to confirm', expected: object.name } : undefined,
  // The name of an image may stand for several.
  line: () => `weft ${kind} rm ${quoted(kind === 'image' ? object.id : object.name)}`,
  yes: 'Remove',
  path: `${kind}s/${encodeURIComponent(object.id || object.name)}/remove`,
  done: () => `${object.name} is removed.`,
  leave: `${kind}s`,
});

export const drain = (node) => confirm({
  title: `Drain ${node.name}?`,
  text: 'Its tasks move to other nodes, and it gets no new ones until you activate it again.',
  line: () => `weft node update ${node.name} --availability drain`,
  yes: 'Drain',
  path: `nodes/${node.id}/availability`,
  body: () => ({ availability: 'drain' }),
  done: () => `${node.name} is being drained.`,
});

export const activate = (node) => confirm({
  title: `Activate ${node.name}?`,
  text: 'It accepts new tasks again. Tasks that run on other nodes stay there.',
  line: () => `weft node update ${node.name} --availability active`,
  yes: 'Activate',
  path: `nodes/${node.id}/availability`,
  body: () => ({ availability: 'active' }),
  done: () => `${node.name} is active again.`,
});
