// Opens the first object of each list, confirms all its actions, and reports their commands and errors.

import { refresh } from './components.js';
import { encode, isCopy } from './keys.js';
import { store } from './store.js';

const report = [];
const find = (selector) => document.querySelector(selector);

async function until(check) {
  for (;;) {
    const found = check();
    if (found) return found;
    await new Promise((resume) => setTimeout(resume, 20));
  }
}

// Ctrl-C on an English, a Dvorak and a Russian keyboard; then AltGr and Ctrl-V, which are left to the browser.
const KEYS = [
  [{ key: 'c', code: 'KeyC' }, '\x03'], [{ key: 'c', code: 'KeyI' }, '\x03'], [{ key: 'с', code: 'KeyC' }, '\x03'],
  [{ key: '@', code: 'KeyQ', altKey: true }, undefined], [{ key: 'м', code: 'KeyV' }, undefined],
];

// Redraws the page with a banner, and then without it.
async function loseAndRegainConnection() {
  for (const state of ['broken', 'live']) {
    await until(() => {
      store.state = state;
      refresh();
      return Boolean(find('.banner')) === (state === 'broken');
    });
  }
}

async function confirm(button) {
  button.click();
  const dialog = await until(() => find('dialog'));
  const input = dialog.querySelector('input');
  const submit = dialog.querySelector('[type=submit]');
  if (submit.disabled) {
    input.value = find('h1').textContent;
    input.dispatchEvent(new Event('input'));
  }
  report.push(dialog.querySelector('.command code').textContent);
  submit.click();
  const error = dialog.querySelector('[role=alert]');
  await until(() => !dialog.isConnected || error.textContent);
  if (error.textContent) report.push(error.textContent);
  dialog.remove();
}

async function checkConnection() {
  location.hash = '#/networks';
  await until(() => find('.picture'));
  const form = find('form.bar');
  if (!form) return;
  form.elements.task.value = 'web.1';
  form.elements.name.value = 'db';
  form.requestSubmit();
  report.push((await until(() => find('[role=status] h3 + p'))).textContent);
}

// A dialog must not stay over the page of another object.
async function leaveDialog() {
  location.hash = '#/services';
  (await until(() => find('h1').textContent === 'Services' && find('td.main a'))).click();
  await until(() => find('.facts'));
  find('.title .buttons button')?.click();
  history.back();
  await until(() => find('h1').textContent === 'Services' && !find('dialog'));
}

function typeAfterSelecting() {
  const rows = find('.terminal .rows');
  const press = (key) => rows.dispatchEvent(new KeyboardEvent('keydown', { key, bubbles: true }));
  rows.focus();
  press('Control');
  if (document.activeElement !== rows) report.push('Ctrl has ended the selection');
  press('a');
  if (document.activeElement !== find('.terminal textarea')) report.push('keys are lost after selecting');
}

try {
  await until(() => find('.figures'));
  for (const list of ['services', 'volumes', 'images', 'secrets', 'configs', 'nodes']) {
    if (!find(`nav a[href="#/${list}"]`)) continue;
    location.hash = `#/${list}`;
    await until(() => find('h1').textContent.toLowerCase() === list && find('td.main'));
    if (list !== 'images') {
      find('td.main a').click();
      await until(() => find('.facts'));
    }
    for (const button of document.querySelectorAll('.title .buttons button, td .buttons button')) await confirm(button);
  }
  await checkConnection();
  await leaveDialog();
  location.hash = '#/tasks/t1';
  await until(() => find('h1').textContent === 'web.1');
  if (find('.title .buttons button')) {
    find('.title .buttons button').click();
    (await until(() => find('weft-shell > p button'))).click();
    await until(() => find('weft-shell > p').textContent.startsWith('Closed'));
    await until(() => find('.terminal .bold'));
    await loseAndRegainConnection();
    typeAfterSelecting();
    const output = find('.terminal .bold');
    report.push(`${output?.checkVisibility() && output.textContent} ${find('weft-shell > p span').textContent}`);
  }
  for (const [key, codes] of KEYS) {
    if (encode({ ctrlKey: true, ...key }) !== codes) report.push(`wrong codes for ${JSON.stringify(key)}`);
    if (isCopy({ ctrlKey: true, shiftKey: true, ...key }) !== (codes !== undefined)) report.push(`wrong copying for ${JSON.stringify(key)}`);
  }
  report.push('finished');
} catch (error) {
  report.push(error.stack);
}
await fetch('/report', { method: 'POST', body: report.join('\n') });
