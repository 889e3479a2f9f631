// What a browser without a session shows: a form for the password, or how to get a link.

import { h } from './dom.js';
import { command, refresh } from './components.js';
import { request, store } from './store.js';

let method;
let pending = false;

async function submit(event) {
  event.preventDefault();
  pending = true;
  refresh();
  try {
    await request('/api/sign-in/password', Object.fromEntries(new FormData(event.target)));
    location.reload();
  } catch (error) {
    store.trouble = error.message;
    pending = false;
    refresh();
  }
}

const trouble = () => h('p.says.sentence', { role: 'alert', hidden: !store.trouble }, store.trouble);
const field = (text, input) => h('label', {}, text, h('input', { required: true, autocapitalize: 'off', spellcheck: 'false', ...input }));

const form = () => ({
  title: 'Sign in',
  content: h('form.sign-in', { onsubmit: submit, method: 'post' },
    field('Username', { name: 'user', autocomplete: 'username', autofocus: true }),
    field('Password', { name: 'password', type: 'password', autocomplete: 'current-password' }),
    trouble(),
    h('button.primary', { type: 'submit', disabled: pending }, 'Sign in'),
    h('p.quiet', {}, 'If you have no password, or have lost it, ask an admin to run ', h('code', {}, 'weft user password NAME'), '.')),
});

const link = () => ({
  title: 'You are not signed in',
  content: [
    trouble(),
    h('p', {}, 'Run this where you run weft, and open the link that it prints:'),
    h('p', {}, command('weft console')),
    h('p.quiet', {}, 'A link works once, within five minutes, and with your own permissions.'),
  ],
});

export function signIn() {
  if (method === undefined) {
    method = null;
    request('/api/sign-in').then((found) => { method = found; refresh(); }, () => { method = undefined; });
  }
  return { password: form, link }[method]?.() ?? { title: 'You are not signed in', content: null };
}
