// A shell in a task. The console interprets its output; this draws the rows, and sends the keys.

import { h } from './dom.js';
import { address, command, prose } from './components.js';
import { check } from './dialog.js';
import { icon } from './icons.js';
import { encode, isCopy, pasted } from './keys.js';

const SCROLLBACK = 2_000;
// Pasted text is split, because the console limits the size of a message.
const MESSAGE_BYTES = 16_384;
// The first 16 colors of a terminal, readable on its dark background.
const COLORS = '2a303a f47067 57c46f e0b341 5c9dff c987e8 45c3d1 c9d1d9 7b8694 ff938a 7ee092 f5d173 8ab9ff e2a0f0 7adfe9 ffffff'.split(' ');
// Keys that a phone lacks.
const KEYS = [['Esc', 'Escape'], ['Tab', 'Tab'], ['Ctrl-C', 'c', true], ['Ctrl-D', 'd', true], ['↑', 'ArrowUp'], ['↓', 'ArrowDown'], ['←', 'ArrowLeft'], ['→', 'ArrowRight']];
const MODIFIERS = ['Control', 'Shift', 'Alt', 'AltGraph', 'Meta'];
// A phone reports Backspace only if there is something to delete.
const FILLER = ' ';

// The task whose button was clicked. A link alone, which anyone could send, starts no shell.
let requested = null;

function rgb(color) {
  if (color === undefined || Array.isArray(color)) return color;
  if (color < 16) return COLORS[color].match(/../g).map((hex) => parseInt(hex, 16));
  if (color >= 232) return Array(3).fill(8 + 10 * (color - 232));
  return [36, 6, 1].map((step) => Math.floor((color - 16) / step) % 6).map((level) => level && 55 + 40 * level);
}

const css = (color) => color && `rgb(${color})`;
const brightness = ([red, green, blue]) => 0.3 * red + 0.59 * green + 0.11 * blue;

// Programs choose backgrounds for other palettes than this one: text that would vanish on them becomes black or white.
function readable(ink, paper) {
  if (!paper || Math.abs(brightness(ink ?? rgb(7)) - brightness(paper)) >= 80) return ink;
  return rgb(brightness(paper) > 128 ? 16 : 15);
}

const row = (spans) => h('div', {}, spans.map(({ text, color, background, classes = [] }) => {
  const span = h(['span', ...classes].join('.'), {}, text);
  const [ink, paper] = [css(readable(rgb(color), rgb(background))), css(rgb(background))];
  const inverse = classes.includes('inverse');
  span.style.color = (inverse ? paper ?? 'var(--paper)' : ink) ?? '';
  span.style.backgroundColor = (inverse ? ink ?? 'var(--ink)' : paper) ?? '';
  return span;
}));

class Shell extends HTMLElement {
  connectedCallback() {
    this.modes = {};
    this.history = h('div');
    this.screen = h('div');
    this.ruler = h('span.ruler', { 'aria-hidden': 'true' }, 'x'.repeat(100));
    this.input = h('textarea', {
      'aria-label': 'Input of the shell. Shift-Tab leaves it.', autocapitalize: 'off', autocomplete: 'off', autocorrect: 'off', spellcheck: 'false',
      oninput: (event) => event.isComposing || this.takeInput(),
      onpaste: (event) => {
        event.preventDefault();
        this.send(pasted(event.clipboardData.getData('text'), this.modes.bracketed_paste));
      },
    }, FILLER);
    this.input.addEventListener('compositionend', () => this.takeInput());
    this.view = h('div.rows', { tabindex: -1, onclick: () => getSelection().isCollapsed && this.focusInput() }, this.ruler, this.history, this.screen);
    this.status = h('p', { role: 'status' });
    const key = ([text, name, ctrlKey]) => h('button', {
      type: 'button', onpointerdown: (event) => event.preventDefault(), onclick: () => this.send(encode({ key: name, ctrlKey }, this.modes.application_keys)),
    }, text);
    this.replaceChildren(h('div.terminal', { onkeydown: (event) => this.press(event) }, this.view, this.input), h('div.keys', {}, KEYS.map(key)), this.status);
    this.resizes = new ResizeObserver(() => this.socket?.readyState === WebSocket.OPEN && this.socket.send(JSON.stringify(this.size())));
    this.resizes.observe(this.view);
    this.begin(requested === this.getAttribute('target'));
    requested = null;
  }

  async begin(isRequested) {
    this.status.replaceChildren(h('span.quiet', {}, 'Checking…'));
    const { refusal } = await check(`tasks/${this.getAttribute('target')}/access`).catch((error) => ({ refusal: error.message }));
    if (refusal) this.status.replaceChildren(h('span.says', {}, prose(refusal)));
    else if (isRequested && this.isConnected) this.open();
    else this.offer('It runs as the task\'s user, and its start and end are in the audit log.', 'Open a shell');
  }

  disconnectedCallback() {
    this.resizes.disconnect();
    this.socket?.close();
  }

  offer(text, action) {
    this.classList.remove('open');
    this.status.replaceChildren(h('span', {}, text), h('button.primary', { type: 'button', onclick: () => this.open() }, action));
  }

  size() {
    const { width, height } = this.ruler.getBoundingClientRect();
    const padding = 2 * parseFloat(getComputedStyle(this.view).paddingLeft);
    return { rows: Math.floor(this.view.clientHeight / height), columns: Math.floor((this.view.clientWidth - padding) / width * 100) };
  }

  open() {
    this.classList.add('open', 'used');
    this.history.append(...[...this.screen.children].filter((line) => line.textContent.trim()));
    this.screen.replaceChildren();
    this.status.replaceChildren(h('span.quiet', {}, 'Leaving this page ends the shell.'));
    const url = `${location.origin.replace('http', 'ws')}/api/tasks/${this.getAttribute('target')}/shell?${new URLSearchParams(this.size())}`;
    let ended = 'the connection was lost';
    this.socket = new WebSocket(url);
    this.socket.onmessage = ({ data }) => {
      const message = JSON.parse(data);
      if (message.ended) ended = message.ended;
      else this.receive(message);
    };
    this.socket.onclose = () => this.offer(`Closed: ${ended}.`, 'Open another shell');
    this.focusInput();
  }

  // Frames that arrive faster than they are drawn are merged. Otherwise Ctrl-C would show long after a flood.
  receive({ scrolled, rows, ...modes }) {
    const earlier = this.undrawn;
    this.modes = modes;
    this.undrawn = {
      scrolled: [...earlier?.scrolled ?? [], ...scrolled].slice(-SCROLLBACK),
      rows: rows.map((spans, index) => spans ?? earlier?.rows[index]),
    };
    if (earlier) return;
    setTimeout(() => {
      const started = performance.now();
      this.draw(this.undrawn);
      this.undrawn = null;
      this.drawTime = performance.now() - started;
    }, this.drawTime);
  }

  draw({ scrolled, rows }) {
    const following = this.view.scrollHeight - this.view.scrollTop - this.view.clientHeight < 30;
    this.history.append(...scrolled.map(row));
    while (this.history.childElementCount > SCROLLBACK) this.history.firstChild.remove();
    const old = [...this.screen.children];
    rows.forEach((spans, index) => spans && (old[index] ? old[index].replaceWith(row(spans)) : this.screen.append(row(spans))));
    for (const line of old.slice(rows.length)) line.remove();
    if (following) this.view.scrollTop = this.view.scrollHeight;
  }

  focusInput() {
    this.input.focus({ preventScroll: true });
    this.input.setSelectionRange(FILLER.length, FILLER.length);
  }

  press(event) {
    if (isCopy(event)) {
      event.preventDefault();
      if (!getSelection().isCollapsed) navigator.clipboard.writeText(getSelection().toString());
      return;
    }
    // Selecting text takes the focus from the input, and typing brings it back.
    if (event.target === this.view && !MODIFIERS.includes(event.key)) this.focusInput();
    const codes = event.isComposing ? undefined : encode(event, this.modes.application_keys);
    if (codes === undefined) return;
    event.preventDefault();
    this.send(codes);
  }

  takeInput() {
    const { value } = this.input;
    this.input.value = FILLER;
    this.send(value ? value.replace(FILLER, '').replaceAll('\n', '\r') : encode({ key: 'Backspace' }));
  }

  send(text) {
    if (!text || this.socket?.readyState !== WebSocket.OPEN) return;
    const bytes = new TextEncoder().encode(text);
    for (let sent = 0; sent < bytes.length; sent += MESSAGE_BYTES) this.socket.send(bytes.subarray(sent, sent + MESSAGE_BYTES));
    this.view.scrollTop = this.view.scrollHeight;
  }
}

customElements.define('weft-shell', Shell);

export const shell = (task) => [
  h('p', { 'data-key': 'command' }, command(`weft exec -it ${task.id} sh`)),
  h('weft-shell', { target: task.id, 'data-key': 'shell' }),
];

export const shellButton = (task) => task && h('a.button', { href: address('tasks', task.id, 'shell'), onclick: () => { requested = task.id; } }, icon('shell'), 'Shell');
