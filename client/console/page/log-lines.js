// @ts-check
// Reads and draws lines of logs, and shows the last few of them.

import { h } from './dom.js';
import { styled } from './ansi.js';
import { clock } from './format.js';
import { missedBy, untilReadable } from './remote.js';
import { stream } from './stream.js';

const TASK_COLORS = ['blue', 'magenta', 'cyan', 'green', 'yellow'];
// How much of a task's log is shown before and after a match, in milliseconds.
const AROUND = 2_000;

/**
 * Calls `take` with the last `tail` lines of each task, and with `follow` also with new ones. Returns the nodes that are missing.
 * @param {Record<string, unknown>} query @param {AbortSignal} signal @param {(line: LogLine) => void} take @param {() => void} [opened]
 */
export async function read({ follow = false, ...query }, signal, take, opened) {
  const given = Object.entries(query).filter(([, value]) => value).map(([name, value]) => [name, String(value)]);
  const styles = new Map();
  /** @type {Set<string>} */
  const missing = new Set();
  let error;
  await stream(`/api/logs?${new URLSearchParams(given)}&follow=${follow}`, {
    signal,
    opened,
    endless: Boolean(follow),
    take: (json) => {
      const line = JSON.parse(json);
      const source = `${line.task_id} ${line.err} ${Boolean(line.note)}`;
      const { parts, style } = styled(line.note || line.text, styles.get(source));
      styles.set(source, style);
      if (line.mark === 'missing' && line.node_id && !line.task_id) missing.add(line.node_id);
      if (line.mark === 'back') missing.delete(line.node_id);
      if (line.mark === 'error') error = line.note;
      else take({ ...line, parts, text: parts.map(([text]) => text).join('') });
    },
  });
  if (error) throw new Error(error);
  return [...missing];
}

/**
 * A task has another color than the one that it replaces, most of the time. The end of its name tells it from others.
 * @param {LogLine} line
 */
const author = ({ task, task_id: id }) => h(`a.${TASK_COLORS[parseInt(id.slice(-4), 36) % TASK_COLORS.length]}`, { href: `#/tasks/${id}`, title: `${task} ${id}`, tabindex: -1 },
  task.length > 24 ? `…${task.slice(-23)}` : task);

/** @param {LogLine} line */
const contextLink = ({ task_id: id, at }) => h('a', { href: `#/tasks/${id}/logs?since=${at - AROUND}&until=${at + AROUND}`, title: 'Show the lines around this one' }, 'Context');

/** @param {LogLine} line @param {boolean} withTask @param {RegExp} [search] */
export function row(line, withTask, search) {
  const found = search ? [...line.text.matchAll(search)].map((match) => [match.index, match.index + match[0].length]) : [];
  let end = 0;
  // A match may span several colors.
  const parts = line.parts.map(([text, classes]) => {
    let at = end;
    end += text.length;
    /** @param {number} stop */
    const upTo = (stop) => line.text.slice(at, at = Math.max(at, Math.min(stop, end)));
    const pieces = found.filter(([from, to]) => to > at && from < end).flatMap(([from, to]) => [upTo(from), h('mark', {}, upTo(to))]);
    return h('span', { class: classes || null }, pieces, upTo(end));
  });
  return h(`div.said${line.note ? `.note.${line.mark ?? 'plain'}` : line.err ? '.err' : ''}`, { title: line.err && 'Standard error' },
    line.at > 0 && h('time', {}, clock(line.at)), withTask && line.task && author(line), h('span', {}, parts), search && !line.note && contextLink(line));
}

// <weft-last-lines target="ID" lines="5" until="TIME" explain>: without `explain`, nothing is shown if there are none.
class LastLines extends HTMLElement {
  static observedAttributes = ['target'];
  stop = new AbortController();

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
    this.stop.abort();
    this.stop = new AbortController();
    const { signal } = this.stop;
    const [target, stack, until, tail] = ['target', 'stack', 'until', 'lines'].map((name) => this.getAttribute(name));
    /** @type {LogLine[]} */
    const lines = [];
    /** @type {string[]} */
    const notes = [];
    let isBroken = false;
    const missing = await read({ target, stack, until, tail }, signal, (line) => (line.note && line.mark !== 'replaced' ? notes.push(line.text) : lines.push(line))).catch((error) => {
      notes.push(error.message);
      isBroken = !(error.status < 500);
      return missedBy(error);
    });
    if (signal.aborted) return;
    const output = h('div.output', { tabindex: 0 }, lines.slice(-Number(tail)).map((line) => row(line, Boolean(until))),
      h('p.quiet', {}, notes.join('; ') || (!lines.length && 'There is no output.')));
    this.replaceChildren(...lines.length || this.hasAttribute('explain') ? [output] : []);
    output.scrollTop = output.scrollHeight;
    if (!isBroken && !missing.length) return;
    await untilReadable(missing, signal);
    if (!signal.aborted) this.load();
  }
}

customElements.define('weft-last-lines', LastLines);
