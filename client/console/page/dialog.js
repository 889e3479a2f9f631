// @ts-check
// The dialog of a change: what it will do and the equivalent command, and then its progress and its outcome.

import { h } from './dom.js';
import { command, prose } from './components.js';
import { icon } from './icons.js';
import { expire } from './remote.js';
import { request } from './store.js';

// How long a notice without warnings stays, in milliseconds.
const NOTICE = 6_000;
let timer = 0;

/** @param {string} text @param {string[]} notes */
export function notify(text, notes = []) {
  const notice = document.querySelector('#notice');
  const close = () => notice?.replaceChildren();
  clearTimeout(timer);
  notice?.replaceChildren(h('span', {}, text, notes.map((note) => h('span', {}, note))), h('button.small', { type: 'button', onclick: close }, 'Close'));
  if (!notes.length) timer = setTimeout(close, NOTICE);
}

/** @param {string} word */
export const quoted = (word) => (/^[\w./:=,@%+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/** @param {HTMLDialogElement} dialog */
export function showDialog(dialog) {
  document.querySelector('dialog')?.close();
  dialog.addEventListener('close', () => dialog.remove());
  addEventListener('hashchange', () => dialog.close(), { once: true });
  document.body.append(dialog);
  dialog.showModal();
}

/**
 * @typedef {(step: string, share?: number) => void} Report
 * @typedef {{ name: string, tag?: string, input?: object, content?: unknown, expected?: string }} Field
 * @typedef {object} Question `line`, `body` and `done` get the values of the fields.
 * @property {string} title
 * @property {string} text
 * @property {unknown} [more]
 * @property {(Field | false)[]} [fields]
 * @property {(...values: any[]) => string} line
 * @property {string} yes
 * @property {string} path
 * @property {(...values: any[]) => unknown} [body]
 * @property {(path: string, body: any, report: Report) => Promise<string[]>} [send] Waits for the outcome, and returns notes.
 * @property {(...values: any[]) => string} done
 * @property {string} [leave] The page to go to, if the change removes the object.
 * @property {boolean} [danger]
 */

/** @param {HTMLInputElement} input */
function valueOf(input) {
  if (input.type === 'checkbox') return input.checked;
  if (input.type === 'file') return input.files?.[0];
  return input.type === 'textarea' ? input.value : input.value.trim();
}

/** @param {Question} question */
export function confirm({ title, text, more, fields = [], line, yes, path, body = () => ({}), send, done, leave, danger = Boolean(leave) }) {
  const inputs = fields.map((field, index) => field && h(field.tag ?? 'input', {
    autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false', autofocus: index === 0, ...field.input,
  }, field.content));
  const values = () => inputs.map((input) => input && valueOf(input));
  const [shown, error, outcome] = [h('p'), h('p.says', { role: 'alert' }), h('div.outcome', { role: 'status' })];
  const question = h('div', {}, h('p', {}, text), more, fields.map((field, index) => field && h('label', {}, field.name, inputs[index])), h('small', {}, 'Equivalent command'), shown);
  const submit = h(`button.${danger ? 'danger' : 'primary'}`, { type: 'submit' }, yes);
  const cancel = h('button', { type: 'button', autofocus: !inputs.some((input) => input.autofocus), onclick: () => dialog.close() }, 'Cancel');
  const check = () => {
    shown.replaceChildren(command(line(...values())));
    submit.disabled = fields.some((field, index) => field && field.expected && field.expected !== values()[index]);
  };
  const [step, bar] = [h('p'), h('progress')];
  /** @type {Report} */
  const report = (now, share) => {
    question.hidden = submit.hidden = true;
    cancel.textContent = 'Close';
    if (!outcome.firstChild) outcome.append(step, bar, h('small', {}, 'It goes on if you close this.'));
    if (step.textContent !== now) step.textContent = now;
    if (share) bar.value = share;
    else bar.removeAttribute('value');
  };
  /** @param {Event} event */
  const run = async (event) => {
    event.preventDefault();
    submit.disabled = question.inert = true;
    error.textContent = '';
    const [sent, from] = [values(), location.hash];
    try {
      /** @type {string[]} */
      const notes = await (send ?? request)(`/api/${path}`, body(...sent), report);
      if (question.hidden && dialog.open) {
        dialog.querySelector('h2')?.replaceChildren('Done');
        outcome.replaceChildren(h('p.succeeded', {}, icon('good'), done(...sent)), ...notes.map((note) => h('p', {}, prose(note))));
      } else {
        notify(done(...sent), notes);
        dialog.close();
      }
      if (leave && location.hash === from) location.hash = `#/${leave}`;
    } catch (failure) {
      const { message } = /** @type {Error} */ (failure);
      outcome.replaceChildren();
      error.replaceChildren(...prose(message));
      // The change was made, so its problem has the logs and a rollback.
      if (question.hidden) error.append(' ', h('a', { href: '#/problems' }, 'See the problems'));
      error.scrollIntoView({ block: 'nearest' });
      submit.disabled = question.inert = false;
      if (!dialog.open) notify(`${title.replace('?', '')}: failed.`, [message]);
    }
    expire();
  };
  const dialog = h('dialog', { 'aria-labelledby': 'question' }, h('form', { onsubmit: run, oninput: check },
    h('h2', { id: 'question' }, danger && icon('problems'), title), question, outcome, error, h('div.buttons', {}, cancel, submit)));
  check();
  showDialog(dialog);
}

/**
 * Opens a dialog once the console has said what the change would do.
 * @param {string} path @param {(preview: any) => void} open
 */
export const withPreview = (path, open) => request(`/api/${path}`).then(open, (error) => notify('This is not possible now.', [error.message]));
