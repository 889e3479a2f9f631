// Shows the logs of a stack, service or task. Nodes do the searching.

import { h } from './dom.js';
import { isFormatted, logControls, selection } from './log-controls.js';
import { readable } from './log-json.js';
import { read, row } from './log-lines.js';
import { missedBy, untilReadable } from './remote.js';
import { find, store } from './store.js';
import { sleep } from './stream.js';
import { plural } from './format.js';

// Numbers of lines: in a page, on the screen, from all tasks for one page, and in a download.
const PAGE = 500;
const MAX_SHOWN = 5_000;
const MAX_READ = 20_000;
const MAX_DOWNLOAD = 100_000;
// In milliseconds: before reconnecting, and in which a burst of lines becomes one redraw.
const RETRY = 2_000;
const BATCH = 100;

const byTime = (a, b) => a.at - b.at;
const isNotice = (line) => line.note && (line.mark === 'missing' || !line.at);

// <weft-logs target="ID" name="web" tasks="3">, or with `stack` for `target`. `single` says that the target is a task.
class Logs extends HTMLElement {
  connectedCallback() {
    const button = (text, onclick) => h('button', { type: 'button', onclick }, text);
    this.pause = button('Pause', () => this.setPaused(!this.frozen));
    this.older = button('Older lines', () => this.showOlder());
    this.output = h('div.output', { tabindex: 0, role: 'log', 'aria-live': 'off', 'aria-label': 'Logs', onscroll: () => this.hasScrolledUp() && this.setPaused(true) });
    [this.gaps, this.note] = [h('p.says.calm'), h('p.quiet')];
    this.replaceChildren(h('div.bar', {}, logControls(this.getAttribute('stack'), (delay) => this.reload(delay), () => this.reformat()),
      h('span.buttons', {}, this.pause, this.older, button('Download', (event) => this.download(event.target)))), this.gaps, this.output, this.note);
    this.reload(0);
  }

  disconnectedCallback() {
    this.stop.abort();
  }

  // Managers count lines for each task.
  each(total) {
    const { service } = this;
    const tasks = service ? [...store.tasks.values()].filter((task) => store.services.get(task.service)?.name === service).length : Number(this.getAttribute('tasks'));
    return Math.ceil(total / Math.max(1, tasks));
  }

  reformat() {
    this.drawn = new Map();
    this.draw();
  }

  async reload(delay) {
    this.stop?.abort();
    this.stop = new AbortController();
    const { signal } = this.stop;
    const stack = this.getAttribute('stack');
    const { service, search, since, until } = selection(stack);
    this.service = service;
    this.query = { ...service ? { target: service } : { target: this.getAttribute('target'), stack }, search, since, until };
    this.pattern = search ? new RegExp(search.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'), 'gi') : undefined;
    // No more lines are shown than any one task may send, or those of a busy task would be missing among them.
    this.page = Math.min(PAGE, Math.max(50, this.each(MAX_READ)));
    Object.assign(this, { lines: [], drawn: new Map(), notices: new Set(), frozen: null, state: 'loading', trouble: '' });
    this.draw();
    await sleep(delay);
    while (!signal.aborted && !await this.follow(signal)) await sleep(RETRY);
  }

  // Returns whether there is nothing more to read.
  async follow(signal) {
    const hasEnded = () => this.query.until || (this.hasAttribute('single') && (store.tasks.get(this.query.target)?.health ?? 'past') === 'past');
    const follow = !hasEnded();
    const opened = () => {
      Object.assign(this, { lines: [], notices: new Set(), away: new Map(), missed: 0, trouble: '', state: follow && !this.pattern ? 'following' : 'loading' });
      this.schedule();
    };
    let missing;
    try {
      missing = await read({ ...this.query, tail: this.page, follow }, signal, (line) => this.add(line), opened);
      if (hasEnded() || (this.query.target && !this.hasAttribute('single') && !find(store.services, this.query.target))) this.state = 'ended';
      else this.trouble = 'The logs ended; reconnecting.';
    } catch (error) {
      if (signal.aborted) return true;
      missing = missedBy(error);
      if (error.status < 500) this.state = 'ended';
      this.trouble = error.status < 500 ? error.message : `Not up to date: ${error.message}`;
    }
    this.schedule();
    if (this.state !== 'ended' || !missing.length) return this.state === 'ended';
    await untilReadable(missing, signal);
    return false;
  }

  add(line) {
    // A node that sends lines is back.
    if (isNotice(line) && !line.task_id) this.away.set(line.node_id, [...this.away.get(line.node_id) ?? [], line.text]);
    else if (!line.note) this.away.get(line.node_id)?.splice(0).forEach((text) => this.notices.delete(text));
    if (line.mark === 'past-end') this.state = 'following';
    else if (isNotice(line)) this.notices.add(line.text);
    else if (line.mark !== 'back' && this.lines.push(line) > MAX_SHOWN) this.trim();
    if (this.frozen && line.at > this.frozen.until) this.missed += 1;
    this.schedule();
  }

  trim() {
    this.lines = this.lines.sort(byTime).slice(-this.page);
  }

  schedule() {
    this.timer ??= setTimeout(() => {
      this.timer = null;
      if (this.hasScrolledUp()) this.setPaused(true);
      else this.draw();
    }, BATCH);
  }

  hasScrolledUp() {
    const { scrollTop, scrollHeight, clientHeight } = this.output;
    return !this.frozen && scrollTop < this.top - 2 && scrollHeight - scrollTop - clientHeight > 2;
  }

  // While paused, the lines on the screen stay, however many follow.
  setPaused(on) {
    const lines = [...this.drawn.keys()];
    this.frozen = on ? { lines, until: lines.at(-1)?.at ?? 0 } : null;
    this.missed = 0;
    this.draw();
  }

  async showOlder() {
    if (!this.frozen) this.setPaused(true);
    const { frozen, output } = this;
    const [first] = frozen.lines;
    // The lines of the first millisecond are read again, since the page may have only some of them.
    const later = frozen.lines.filter((line) => line.at > first.at);
    const known = frozen.lines.length - later.length;
    const older = [];
    frozen.busy = true;
    this.draw();
    try {
      await read({ ...this.query, until: first.at, tail: this.page + known }, this.stop.signal, (line) => (isNotice(line) ? this.notices.add(line.text) : older.push(line)));
      frozen.complete = older.length < this.page + known;
      if (older.length > known) frozen.lines = [...older.sort(byTime).slice(-this.page - known), ...later].slice(0, MAX_SHOWN);
    } catch (error) {
      if (frozen === this.frozen) this.notices.add(`cannot read older lines: ${error.message}`);
    }
    frozen.busy = false;
    if (frozen !== this.frozen) return;
    this.draw();
    output.scrollTop = (this.drawn.get(later[0])?.offsetTop ?? 0) - output.clientHeight / 2;
  }

  draw() {
    const { output, frozen, state } = this;
    this.trim();
    const rows = new Map((frozen ?? this).lines.map((line) => [line, this.drawn.get(line) ?? row(isFormatted() ? readable(line) : line, !this.hasAttribute('single'), this.pattern)]));
    // Rows that stay are not touched, which keeps the selection.
    const kept = new Set(rows.values());
    for (const child of [...output.children]) if (!kept.has(child)) child.remove();
    let place = output.firstChild;
    for (const child of kept) {
      if (child === place) place = place.nextSibling;
      else output.insertBefore(child, place);
    }
    this.drawn = rows;
    const label = frozen ? 'Resume' : 'Pause';
    if (this.pause.textContent !== label) Object.assign(this.pause, { textContent: label, className: frozen ? 'primary' : '' });
    this.pause.hidden = state === 'ended';
    this.older.disabled = Boolean(!rows.size || frozen?.busy || frozen?.complete);
    this.gaps.textContent = [this.trouble, ...this.notices].filter(Boolean).join('\n');
    const count = plural([...rows.keys()].filter((line) => !line.note).length, this.pattern ? 'matching line' : 'line');
    this.note.textContent = state === 'loading' && !rows.size ? 'Reading…' : [
      rows.size >= this.page && !frozen ? `The last ${count}.` : `${count}.`,
      frozen?.complete && 'There are no older lines.',
      state === 'following' && !this.trouble && (frozen ? `Paused, with ${plural(this.missed, 'new line')}.` : 'Following; scroll up to pause.'),
    ].filter(Boolean).join(' ');
    if (!frozen) output.scrollTop = output.scrollHeight;
    this.top = output.scrollTop;
  }

  async download(button) {
    const [texts, counts, tail] = [[], new Map(), this.each(MAX_DOWNLOAD)];
    button.disabled = true;
    try {
      await read({ ...this.query, tail }, this.stop.signal, (line) => {
        counts.set(line.task_id, (counts.get(line.task_id) ?? 0) + 1);
        texts.push(line.note ? `weft: ${line.task} ${line.text}\n` : `${new Date(line.at).toISOString()} ${line.task} | ${line.text}\n`);
      });
      if ([...counts.values()].some((count) => count >= tail)) {
        const note = `a download has only the last ${plural(tail, 'line')} of each task: narrow the time range, or use "weft service logs"`;
        texts.unshift(`weft: ${note}\n`);
        this.notices.add(note);
        this.draw();
      }
      const href = URL.createObjectURL(new Blob(texts, { type: 'text/plain' }));
      h('a', { href, download: `${this.service || this.getAttribute('name')}.log` }).click();
      setTimeout(() => URL.revokeObjectURL(href), 60_000);
    } catch (error) {
      this.notices.add(`the download failed: ${error.message}`);
      this.draw();
    }
    button.disabled = false;
  }
}

customElements.define('weft-logs', Logs);

export const logs = (attributes) => h('weft-logs', { ...attributes, 'data-key': `logs ${attributes.target}` });
