// <weft-logs target="ID" tail="N">: follows the output of a service or task, from the last N lines of each task.

import { h } from './dom.js';
import { lines } from './store.js';
import { clock } from './format.js';

// Maximum number of retained lines.
const MAX_LINES = 2000;
const RETRY = 2000;
// ANSI escape sequences.
const CODES = /\x1b\[[0-9;?]*[A-Za-z]/g;

class Logs extends HTMLElement {
  connectedCallback() {
    this.stop = new AbortController();
    this.output = h('div.output', { tabindex: 0, role: 'log', 'aria-live': 'off', 'aria-label': 'Output' });
    this.note = h('p.quiet', {}, 'Loading…');
    this.replaceChildren(this.output, this.note);
    this.follow();
  }

  disconnectedCallback() {
    this.stop.abort();
  }

  async follow() {
    const { signal } = this.stop;
    while (!signal.aborted) {
      try {
        const response = await fetch(`/api/logs?target=${this.getAttribute('target')}&tail=${this.getAttribute('tail')}`, { signal });
        if (!response.ok) throw new Error((await response.json()).error);
        this.output.replaceChildren();
        this.note.textContent = 'New lines appear automatically.';
        await lines(response, (line) => this.add(line));
        this.note.textContent = 'The output ended; reconnecting.';
      } catch (error) {
        if (signal.aborted) return;
        this.note.textContent = `${error.message}; retrying.`;
      }
      await new Promise((resume) => setTimeout(resume, RETRY));
    }
  }

  add(line) {
    const { output } = this;
    // Auto-scroll only if the user has not scrolled up.
    const follows = output.scrollHeight - output.scrollTop - output.clientHeight < 40;
    const text = line.note || line.text.replace(CODES, '');
    const kind = line.note ? '.note' : line.err ? '.err' : '';
    output.append(h(`div.said${kind}`, {}, line.at ? h('time', {}, clock(line.at)) : '', line.task && h('b', {}, line.task), h('span', {}, text)));
    while (output.childElementCount > MAX_LINES) output.firstChild.remove();
    if (follows) output.scrollTop = output.scrollHeight;
  }
}

customElements.define('weft-logs', Logs);
