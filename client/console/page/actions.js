// Asks before it changes anything, and shows the command that does the same.

import { h } from './dom.js';
import { ask } from './store.js';
import { command } from './parts.js';

// Opens a dialog. `run` gets what was typed, and returns what to tell then.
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
          const told = await run(input && Number(input.value));
          document.querySelector('#notice').textContent = told;
          dialog.close();
        } catch (refused) {
          error.textContent = refused.message;
          submit.disabled = false;
        }
      },
    },
    h('h2', { id: 'question' }, title),
    h('p', {}, text),
    field && h('p', {}, h('label', {}, field.name, ' ', input)),
    h('p.quiet', {}, 'The same on the command line:'), shown, error,
    h('div.buttons', {}, h('button', { type: 'button', onclick: () => dialog.close() }, 'Cancel'), submit)));
  dialog.addEventListener('close', () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}

export const scale = (service) => confirm({
  title: `Scale ${service.name}`,
  text: `It has ${service.wanted} now.`,
  field: { name: 'Tasks', value: service.wanted },
  line: (count) => `weft service scale ${service.name}=${count}`,
  yes: 'Scale',
  run: async (replicas) => {
    await ask(`/api/services/${service.id}/scale`, { replicas });
    return `${service.name} is scaled to ${replicas}.`;
  },
});

export const rollBack = (service) => confirm({
  title: `Roll ${service.name} back?`,
  text: 'Its tasks are replaced one after another, with what the service was before its last change.',
  line: () => `weft service rollback ${service.name}`,
  yes: 'Roll back',
  run: async () => {
    await ask(`/api/services/${service.id}/rollback`, {});
    return `${service.name} is rolled back.`;
  },
});

const setAvailability = async (node, availability) => {
  const notes = await ask(`/api/nodes/${node.id}/availability`, { availability });
  return notes.join(' ');
};

export const drain = (node) => confirm({
  title: `Drain ${node.name}?`,
  text: 'Its tasks move to other nodes, and it gets no new ones until you allow it again.',
  line: () => `weft node update ${node.name} --availability drain`,
  yes: 'Drain',
  run: async () => `${node.name} is being drained. ${await setAvailability(node, 'drain')}`,
});

export const takeBack = (node) => confirm({
  title: `Give ${node.name} tasks again?`,
  text: 'It gets new tasks from now on. Those that run elsewhere stay there.',
  line: () => `weft node update ${node.name} --availability active`,
  yes: 'Give it tasks',
  run: async () => `${node.name} gets tasks again. ${await setAvailability(node, 'active')}`,
});
