// What a browser without a session shows: the identity providers and a form for the password, or how to get a link.

import { h } from './dom.js';
import { command, refresh } from './components.js';
import { request, store } from './store.js';

let method;
let pending = false;
// The users that a person may choose from, and their issuer.
let choice;

// After a refusal or a sign-out, the provider would otherwise send the same account straight back.
export const askForAccount = () => sessionStorage.setItem('ask-account', 'yes');

async function begin(issuer, user) {
  try {
    sessionStorage.setItem('return-to', location.hash);
    const switchAccount = Boolean(sessionStorage.getItem('ask-account'));
    location.assign(await request('/api/sign-in/begin', { issuer, user, switch_account: switchAccount }));
  } catch (error) {
    store.trouble = error.message;
    refresh();
  }
}

// Finishes a sign-in, if an identity provider has sent the browser here.
export async function returnFromProvider() {
  const { pathname, search } = location;
  const issuer = /^\/sign-in\/(.+)/.exec(pathname)?.[1];
  if (!issuer) return;
  // Keep the code out of the browser's history.
  history.replaceState(null, '', `/${sessionStorage.getItem('return-to') || '#/'}`);
  try {
    const state = new URLSearchParams(search).get('state') ?? '';
    const users = await request('/api/sign-in/finish', { state, callback: pathname + search });
    if (users.length > 1) choice = { issuer, users };
    sessionStorage.removeItem('ask-account');
  } catch (error) {
    askForAccount();
    store.trouble = error.message;
  }
}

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

const button = (text, issuer, user) => h('button.primary', { type: 'button', onclick: () => begin(issuer, user) }, text);

const password = (isOnly) => [
  field('Username', { name: 'user', autocomplete: 'username', autofocus: isOnly }),
  field('Password', { name: 'password', type: 'password', autocomplete: 'current-password' }),
  h(isOnly ? 'button.primary' : 'button', { type: 'submit', disabled: pending }, 'Sign in'),
  h('p.quiet', {}, 'If you have no password, or have lost it, ask an admin to run ', h('code', {}, 'weft user password NAME'), '.'),
];

const form = ({ passwords, issuers }) => ({
  title: 'Sign in',
  content: h('form.sign-in', { onsubmit: submit, method: 'post' },
    trouble(),
    issuers.map((issuer) => button(`Sign in with ${issuer}`, issuer)),
    passwords ? password(!issuers.length) : null,
    passwords || issuers.length ? null : h('p', {}, 'Passwords are turned off, and there is no identity provider. Ask an admin.')),
});

const choose = ({ issuer, users }) => ({
  title: 'Choose a user',
  content: h('div.sign-in', {}, trouble(), users.map((user) => button(`Continue as ${user}`, issuer, user))),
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
    request('/api/sign-in')
      .then((kind) => (kind === 'link' ? kind : request('/api/sign-in/methods')))
      .then((found) => { method = found; refresh(); }, (error) => { method = undefined; store.trouble = error.message; });
  }
  if (choice) return choose(choice);
  if (method === 'link') return link();
  return method ? form(method) : { title: 'You are not signed in', content: trouble() };
}
