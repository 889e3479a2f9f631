// Confirmation dialogs for changes. Each shows the equivalent command.

import { h } from './dom.js';
import { request } from './store.js';
import { command } from './components.js';

// Opens a dialog. `run` gets the input, and returns the notice to display.
function confirm({ title, text, field, line, yes, run }) {
  const error = h('p.says', { role: 'alert' });
  const shown = h('p', {}, command(line(field?.value)));
  const input = field && h('input', {
    type: 'number', min: 0, max: 10_000, required: true, value: field.value,
    oninput: () => shown.replaceChildren(command(line(input.value))),
  });
  const submit = h('button.primary', { type: 'submit' }, yes);
  const dialog = h('dialog', { 'aria-labelledby': 'question' },
    h('form', {
      onsubmit: async (event) => {
        event.preventDefault();
        submit.disabled = true;
        try {
          const result = await run(input && Number(input.value));
          document.querySelector('#notice').textContent = result;
          dialog.close();
        } catch (failure) {
          error.textContent = failure.message;
          submit.disabled = false;
        }
      },
    },
    h('h2', { id: 'question' }, title),
    h('p', {}, text),
    field && h('p', {}, h('label', {}, field.name, ' ', input)),
    h('p.quiet', {}, 'Equivalent command:'), shown, error,
    h('div.buttons', {}, h('button', { type: 'button', onclick: () => dialog.close() }, 'Cancel'), submit)));
  dialog.addEventListener('close', () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}

export const scale = (service) => confirm({
  title: `Scale ${service.name}`,
  text: `Current number of tasks: ${service.wanted}.`,
  field: { name: 'Tasks', value: service.wanted },
  line: (count) => `weft service scale ${service.name}=${count}`,
  yes: 'Scale',
  run: async (replicas) => {
    await request(`/api/services/${service.id}/scale`, { replicas });
    return `${service.name} is scaled to ${replicas}.`;
  },
});

export const start = (service) => confirm({
  title: `Start ${service.name}?`,
  text: service.schedule ? 'It runs at its next scheduled time.' : 'Its tasks start with its current spec.',
  line: () => `weft service start ${service.name}`,
  yes: 'Start',
  run: async () => {
    await request(`/api/services/${service.id}/start`, {});
    return `${service.name} is started.`;
  },
});

export const rollBack = (service) => confirm({
  title: `Roll ${service.name} back?`,
  text: 'Its tasks are replaced one after another, using the spec from before the last change.',
  line: () => `weft service rollback ${service.name}`,
  yes: 'Roll back',
  run: async () => {
    await request(`/api/services/${service.id}/rollback`, {});
    return `${service.name} is rolled back.`;
  },
});

const setAvailability = async (node, availability) => {
  const notes = await request(`/api/nodes/${node.id}/availability`, { availability });
  return notes.join(' ');
};

export const drain = (node) => confirm({
  title: `Drain ${node.name}?`,
  text: 'Its tasks move to other nodes, and it gets no new ones until you activate it again.',
  line: () => `weft node update ${node.name} --availability drain`,
  yes: 'Drain',
  run: async () => `${node.name} is being drained. ${await setAvailability(node, 'drain')}`,
});

export const activate = (node) => confirm({
  title: `Activate ${node.name}?`,
  text: 'It accepts new tasks again. Tasks that run on other nodes stay there.',
  line: () => `weft node update ${node.name} --availability active`,
  yes: 'Activate',
  run: async () => `${node.name} is active again. ${await setAvailability(node, 'active')}`,
});
