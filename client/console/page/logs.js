// Shows the output of a service or task.

import { h } from './dom.js';
import { styled } from './ansi.js';
import { lines, store } from './store.js';
import { clock, number, plural } from './format.js';

// Numbers of lines: drawn at first, retained for the search, and in a download.
const PAGE = 500;
const MAX_LINES = 20_000;
const MAX_DOWNLOAD = 100_000;
const RETRY = 2000;
// Delay in milliseconds, in which a burst of lines becomes one redraw.
const BATCH = 100;
// States of a task that writes no more.
const ENDED = ['complete', 'shutdown', 'failed', 'rejected', 'orphaned'];

// Calls `take` with the last `tail` lines of each task, and with `follow` also with new ones.
async function read({ target, tail, follow, signal, opened }, take) {
  const response = await fetch(`/api/logs?${new URLSearchParams({ target, tail, follow })}`, { signal });
  if (!response.ok) throw new Error((await response.json()).error);
  opened?.();
  const styles = new Map();
  await lines(response, (line) => {
    const source = `${line.task} ${line.err} ${Boolean(line.note)}`;
    const { parts, style } = styled(line.note || line.text, styles.get(source));
    styles.set(source, style);
    take({ ...line, parts, text: parts.map(([text]) => text).join('') });
  });
}

// The end of a task's name tells it from the others.
const shortened = (name) => (name.length > 24 ? `…${name.slice(-23)}` : name);

function row(line, search, prefix) {
  const found = search ? [...line.text.matchAll(search)].map((match) => [match.index, match.index + match[0].length]) : [];
  let end = 0;
  // A match may span several colors.
  const parts = line.parts.map(([text, classes]) => {
    let at = end;
    end += text.length;
    const upTo = (stop) => line.text.slice(at, at = Math.max(at, Math.min(stop, end)));
    const pieces = found.filter(([from, to]) => to > at && from < end).flatMap(([from, to]) => [upTo(from), h('mark', {}, upTo(to))]);
    return h('span', { class: classes || null }, pieces, upTo(end));
  });
  return h(`div.said${line.note ? '.note' : line.err ? '.err' : ''}`, { title: line.err && 'Standard error' },
    prefix && [line.at > 0 && h('time', {}, clock(line.at)), line.task && h('b', { title: line.task }, shortened(line.task))], h('span', {}, parts));
}

// <weft-logs target="ID" name="web" tasks="3">: follows the output of this many tasks.
class Logs extends HTMLElement {
  connectedCallback() {
    const button = (text, onclick) => h('button', { type: 'button', onclick }, text);
    Object.assign(this, { all: [], drawn: new Map(), count: PAGE, tail: this.each(2 * PAGE), search: null, paused: false, missed: 0, ended: false, trouble: '' });
    this.pause = button('Pause', () => this.setPaused(!this.paused));
    this.older = button('Older lines', () => this.showOlder());
    this.output = h('div.output', { tabindex: 0, role: 'log', 'aria-live': 'off', 'aria-label': 'Output' });
    this.note = h('p.quiet', {}, 'Loading…');
    const search = h('input.filter', { type: 'search', placeholder: 'Search the output', 'aria-label': 'Search the output', oninput: () => this.find(search.value) });
    this.replaceChildren(h('div.bar', {}, search, h('span.buttons', {}, this.pause, this.older, button('Download', (event) => this.download(event.target)))), this.output, this.note);
    this.follow();
  }

  disconnectedCallback() {
    this.stop.abort();
  }

  // Managers count lines for each task.
  each(total) {
    return Math.ceil(total / Math.max(1, Number(this.getAttribute('tasks'))));
  }

  async follow() {
    this.stop?.abort();
    this.stop = new AbortController();
    const { signal } = this.stop;
    while (!signal.aborted) {
      const opened = () => {
        Object.assign(this, { all: [], missed: 0, trouble: '' });
        this.schedule();
      };
      try {
        await read({ target: this.getAttribute('target'), tail: this.tail, follow: true, signal, opened }, (line) => this.add(line));
        if (ENDED.includes(store.tasks.get(this.getAttribute('target'))?.state)) {
          this.ended = true;
          this.schedule();
          return;
        }
        this.trouble = 'The output ended; reconnecting.';
      } catch (error) {
        if (signal.aborted) return;
        this.trouble = `${error.message}; retrying.`;
      }
      this.schedule();
      await new Promise((resume) => setTimeout(resume, RETRY));
    }
  }

  add(line) {
    if (this.all.push(line) > MAX_LINES + PAGE) this.all.splice(0, PAGE);
    if (this.paused && line.at > this.paused.until) this.missed += 1;
    this.schedule();
  }

  schedule() {
    this.timer ??= setTimeout(() => {
      this.timer = null;
      this.draw();
    }, BATCH);
  }

  // While paused, the lines up to then are kept, however many follow.
  setPaused(on) {
    this.paused = on && { lines: [...this.all], until: this.all.findLast((line) => line.at)?.at ?? 0 };
    this.missed = 0;
    if (!on) this.count = PAGE;
    this.pause.textContent = on ? 'Resume' : 'Pause';
    this.draw(!on);
  }

  find(text) {
    this.search = text ? new RegExp(text.replace(/[^\w\s]/g, (sign) => (sign < '\x80' ? `\\${sign}` : sign)), 'gi') : null;
    this.drawn.clear();
    this.draw(true);
  }

  matching() {
    const all = this.paused ? this.paused.lines : this.all;
    return this.search ? all.filter((line) => `${line.task} ${line.text}`.search(this.search) >= 0) : all;
  }

  // Pauses, since the reader is in the past. Reads further back once all retained lines are shown.
  async showOlder() {
    if (!this.paused) this.setPaused(true);
    const { paused } = this;
    if (this.matching().length < this.count + PAGE) {
      this.tail = Math.min(4 * this.tail, this.each(MAX_LINES));
      const longer = [];
      this.older.disabled = true;
      try {
        await read({ target: this.getAttribute('target'), tail: this.tail + Math.min(this.missed, this.each(MAX_LINES)), follow: false, signal: this.stop.signal }, (line) => line.at <= paused.until && longer.push(line));
        paused.complete = longer.length <= paused.lines.length;
        if (!paused.complete) paused.lines = longer;
        this.trouble = '';
      } catch (error) {
        this.trouble = `${error.message}.`;
      }
      this.older.disabled = false;
    }
    const below = this.output.scrollHeight;
    this.count = Math.min(this.count + PAGE, Math.max(this.matching().length, PAGE));
    this.draw();
    // Show the newest of the lines that were added.
    this.output.scrollTop = this.output.scrollHeight - below - this.output.clientHeight / 2;
  }

  draw(toEnd) {
    const { output, paused } = this;
    const follows = toEnd || (!paused && output.scrollHeight - output.scrollTop - output.clientHeight < 40);
    const matching = this.matching();
    const rows = new Map(matching.slice(-this.count).map((line) => [line, this.drawn.get(line) ?? row(line, this.search, true)]));
    // Rows that stay are not touched, which keeps the selection.
    const kept = new Set(rows.values());
    for (const child of [...output.children]) if (!kept.has(child)) child.remove();
    let place = output.firstChild;
    for (const child of kept) {
      if (child === place) place = place.nextSibling;
      else output.insertBefore(child, place);
    }
    this.drawn = rows;
    if (follows) output.scrollTop = output.scrollHeight;
    this.note.textContent = [
      this.search && `Found in ${number(matching.length)} of the last ${plural((paused ? paused.lines : this.all).length, 'line')}.`,
      paused.complete && (this.tail < this.each(MAX_LINES) ? 'There are no older lines.' : 'Download the output for older lines.'),
      !this.all.length && !this.trouble && (this.ended ? 'There is no output.' : 'No output yet.'),
      this.trouble || (this.ended ? 'The task has ended.' : paused ? `Paused, with ${plural(this.missed, 'new line')}.` : 'New lines appear automatically.'),
    ].filter(Boolean).join(' ');
  }

  async download(button) {
    const texts = [];
    button.disabled = true;
    try {
      await read({ target: this.getAttribute('target'), tail: this.each(MAX_DOWNLOAD), follow: false, signal: this.stop.signal },
        (line) => texts.push(line.note ? `weft: ${line.text}\n` : `${new Date(line.at).toISOString()} ${line.task} | ${line.text}\n`));
      const href = URL.createObjectURL(new Blob(texts, { type: 'text/plain' }));
      h('a', { href, download: `${this.getAttribute('name')}.log` }).click();
      setTimeout(() => URL.revokeObjectURL(href), 60_000);
    } catch (error) {
      this.trouble = `The download failed: ${error.message}.`;
      this.draw();
    }
    button.disabled = false;
  }
}

// <weft-last-lines target="ID" name="web.1">: the last lines of a task, or nothing if it has none.
class LastLines extends HTMLElement {
  static observedAttributes = ['target'];

  connectedCallback() {
    this.load();
  }

  attributeChangedCallback() {
    if (this.isConnected) this.load();
  }

  disconnectedCallback() {
    this.stop.abort();
  }

  async load() {
    this.stop?.abort();
    this.stop = new AbortController();
    const { signal } = this.stop;
    const [target, rows] = [this.getAttribute('target'), []];
    // The task's page says why its output cannot be read.
    await read({ target, tail: 5, follow: false, signal }, (line) => line.note || rows.push(row(line))).catch(() => {});
    if (signal.aborted) return;
    const caption = h('p.quiet', {}, 'Last lines of ', h('a', { href: `#/tasks/${target}` }, this.getAttribute('name')));
    this.replaceChildren(...rows.length ? [caption, h('div.output', { tabindex: 0 }, rows)] : []);
    this.lastChild?.scrollTo(0, this.lastChild.scrollHeight);
  }
}

customElements.define('weft-logs', Logs);
customElements.define('weft-last-lines', LastLines);
