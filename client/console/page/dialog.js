// @ts-check
// The one way to make a change. Its dialog asks the manager's check, shows what it will do and the equivalent command,
// sends the version that it showed, and follows the change to its outcome.

import { h } from './dom.js';
import { plain } from './ansi.js';
import { command, prose } from './components.js';
import { Input } from './fields.js';
import { icon } from './icons.js';
import { expire } from './remote.js';
import { request } from './store.js';
import { sleep, stream } from './stream.js';

// How long a notice without warnings stays, in milliseconds.
const NOTICE = 6_000;
// How long after the last key a refused change is checked again, in milliseconds.
const PAUSE = 600;
// The status of a change whose object is no longer as it was shown.
const CHANGED = 412;
let timer = 0;

/** @param {string} text @param {string[]} notes */
function notify(text, notes = []) {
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
 * @typedef {(...values: any[]) => any} OfValues Gets the values of the fields.
 * @typedef {object} Form
 * @property {string | OfValues} text
 * @property {unknown} [more] Elements, or a function like `text`.
 * @property {(import('./fields.js').Field | false)[]} [fields]
 * @property {OfValues} [mistake] Says why the values do not go together.
 * @property {OfValues} line
 * @property {OfValues} [body] What is sent beside `known`, or a Blob in its place.
 * @property {OfValues} done
 *
 * @typedef {object} Question
 * @property {string} title
 * @property {string} yes
 * @property {string} path
 * @property {object} [known] What is sent whatever the user types. The first check has only this.
 * @property {string} [preview] The path of more to show. It is read after the version, so it is never older.
 * @property {(shown: any, preview: any) => Form} form Gets what the object is at that version.
 * @property {string} [leave] The page to go to, if the change removes the object.
 * @property {boolean} [danger]
 *
 * @typedef {'checking' | 'ready' | 'refused' | 'changed' | 'working' | 'done' | 'failed'} State
 * @typedef {{ step?: string, done?: number, total?: number, notes: string[], error?: string }} Line
 */

/**
 * Asks the manager whether it would accept a change.
 * @param {string} path @param {unknown} body
 * @returns {Promise<{ version: string, shown: any, refusal: string | null }>}
 */
export const check = (path, body = {}) => request(`/api/${path}?check=true`, body);

/** @param {string[]} notes */
const paragraphs = (notes) => notes.map((note) => h('p', {}, prose(note)));

class ChangeDialog {
  /** @type {Form | undefined} */
  form;
  /** @type {(Input | false)[]} */
  inputs = [];
  version = '';
  // The manager's check refuses what the fields have.
  isRefused = false;
  // Counts the inputs, so that the verdict on an earlier one is dropped.
  edits = 0;
  about = h('div');
  fields = h('div');
  line = h('p');
  step = h('p');
  bar = h('progress');

  /** @param {Question} question */
  constructor(question) {
    const { title, yes, leave, danger = Boolean(leave) } = this.question = question;
    this.from = location.hash;
    this.asking = h('div', { hidden: true }, this.about, this.fields, h('small', {}, 'Equivalent command'), this.line);
    this.status = h('div.outcome', { role: 'status' });
    this.alert = h('p.says', { role: 'alert' });
    this.submit = h(`button.${danger ? 'danger' : 'primary'}`, { type: 'submit' }, yes);
    this.cancel = h('button', { type: 'button', autofocus: true, onclick: () => this.dialog.close() }, 'Cancel');
    this.heading = h('h2', { id: 'question' }, danger && icon('problems'), title);
    /** @type {HTMLDialogElement} */
    this.dialog = h('dialog', { 'aria-labelledby': 'question', onclose: () => this.leave() },
      h('form', { onsubmit: (/** @type {Event} */ event) => this.send(event), oninput: () => this.edited() },
        this.heading, this.asking, this.status, this.alert, h('div.buttons', {}, this.cancel, this.submit)));
  }

  values() {
    return this.inputs.map((input) => input && input.value());
  }

  body() {
    const typed = this.form?.body?.(...this.values());
    return typed instanceof Blob ? typed : { ...this.question.known, ...typed };
  }

  mistake() {
    return this.inputs.map((input) => input && input.mistake()).find(Boolean) || this.form?.mistake?.(...this.values()) || '';
  }

  isComplete() {
    return Boolean(this.form) && !this.mistake() && this.inputs.every((input) => !input || input.isComplete());
  }

  /** @param {State} state @param {string} reason @param {unknown[]} more */
  enter(state, reason = '', ...more) {
    this.state = this.dialog.dataset.state = state;
    const isSent = ['working', 'done', 'failed'].includes(state);
    this.asking.hidden = isSent || !this.form;
    this.asking.inert = state === 'checking';
    this.submit.hidden = isSent;
    this.submit.disabled = !['ready', 'refused'].includes(state) || this.isRefused || !this.isComplete();
    this.cancel.textContent = isSent ? 'Close' : 'Cancel';
    this.status.replaceChildren(state === 'checking' ? h('p.quiet', {}, 'Checking…') : '');
    this.alert.replaceChildren(...reason ? [...prose(reason), ' ', ...more] : []);
    if (reason) this.alert.scrollIntoView({ block: 'nearest' });
  }

  // Shows the object as it is now. Fields that are there already keep their input.
  async load() {
    const { path, known, preview, form } = this.question;
    this.enter('checking');
    try {
      const { version, shown, refusal } = await check(path, this.isComplete() ? this.body() : known);
      const more = preview && await request(`/api/${preview}`).catch((error) => { throw refusal ? new Error(refusal) : error; });
      [this.form, this.version, this.isRefused] = [form(shown, more), version, Boolean(refusal)];
      this.inputs = (this.form.fields ?? []).map((field) => {
        const old = field && this.inputs.find((input) => input && input.field.name === field.name);
        if (old) old.compare(field);
        return old || (field && new Input(field));
      });
      this.fields.replaceChildren(...this.inputs.flatMap((input) => (input ? input.element : [])));
      this.describe();
      this.enter(refusal ? 'refused' : 'ready', refusal ?? this.mistake());
      this.inputs.some((input) => input && input.focus());
    } catch (error) {
      this.isRefused = true;
      this.enter('refused', /** @type {Error} */ (error).message);
    }
  }

  describe() {
    /** @param {unknown} part */
    const given = (part) => (typeof part === 'function' ? part(...this.values()) : part);
    this.about.replaceChildren(h('div', {}, h('p', {}, given(this.form?.text)), given(this.form?.more)));
    this.line.replaceChildren(command(given(this.form?.line)));
  }

  async edited() {
    const edit = ++this.edits;
    this.describe();
    if (this.state === 'changed') return;
    if (!this.isRefused) {
      this.enter('ready', this.mistake());
      return;
    }
    // Other input may be accepted.
    await sleep(PAUSE);
    if (edit !== this.edits || !this.isComplete()) return;
    const { refusal } = await check(this.question.path, this.body()).catch((error) => ({ refusal: error.message }));
    if (edit !== this.edits) return;
    this.isRefused = Boolean(refusal);
    this.enter(refusal ? 'refused' : 'ready', refusal ?? '');
  }

  /** @param {Event} event */
  async send(event) {
    event.preventDefault();
    this.enter('checking');
    const done = this.form?.done(...this.values());
    /** @type {Line} */
    let last = { step: 'Starting…', notes: [] };
    try {
      await stream(`/api/${this.question.path}?version=${encodeURIComponent(this.version)}`, {
        body: this.body(),
        opened: () => this.report(last),
        take: (line) => {
          last = JSON.parse(line);
          if (last.step) this.report(last);
        },
      });
    } catch (error) {
      if (this.state !== 'working') {
        this.refuse(/** @type {Error} */ (error));
        return;
      }
    }
    this.conclude(done, last);
  }

  /** @param {Line} line */
  report({ step, done, total, notes }) {
    if (this.state !== 'working') {
      this.enter('working');
      this.status.append(this.step, this.bar, h('small', {}, 'It goes on if you close this.'));
    }
    const text = [step, ...notes].join('\n');
    if (this.step.textContent !== text) this.step.textContent = text;
    if (done && total) this.bar.value = done / total;
    else this.bar.removeAttribute('value');
  }

  /** @param {Error & { status?: number }} error */
  refuse({ status, message }) {
    if (status === CHANGED) this.enter('changed', message, h('button.small', { type: 'button', onclick: () => this.load() }, 'Show what it is now'));
    else this.enter('refused', status ? message : `${message} (the change may have been made)`);
    this.tell(`${this.question.title.replace('?', '')}: failed.`, [message]);
  }

  /** @param {string} done @param {Line} last */
  conclude(done, { step, error, notes }) {
    const reason = step ? 'The change was accepted, but the connection was lost, so its outcome is unknown.' : error && plain(error);
    if (reason) {
      // Its problem has the logs and a rollback.
      this.enter('failed', reason, h('a', { href: '#/problems' }, 'See the problems'));
      this.tell(`${this.question.title.replace('?', '')}: failed.`, [reason, ...notes]);
    } else {
      this.enter('done');
      this.heading.replaceChildren('Done');
      this.status.append(h('p.succeeded', {}, icon('good'), done));
      this.tell(done, notes);
      this.leave();
    }
    this.status.append(...paragraphs(notes));
  }

  /**
   * Brings the page up to date, and tells a user who has closed the dialog.
   * @param {string} text @param {string[]} notes
   */
  tell(text, notes) {
    if (!this.dialog.open) notify(text, notes);
    expire();
  }

  leave() {
    const { leave } = this.question;
    if (leave && this.state === 'done' && !this.dialog.open && location.hash === this.from) location.hash = `#/${leave}`;
  }
}

/** @param {Question} question */
export function confirm(question) {
  const change = new ChangeDialog(question);
  showDialog(change.dialog);
  change.load();
}
