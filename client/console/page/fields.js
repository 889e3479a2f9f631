// @ts-check
// The fields of dialogs. Each yields what the user sees in it, or says what is wrong with that.

import { h } from './dom.js';
import { masked } from './components.js';
import { MASK } from './store.js';

/**
 * @typedef {object} Field
 * @property {string} name
 * @property {string} [tag]
 * @property {object} [input] Attributes.
 * @property {unknown} [content] The options of a select.
 * @property {string} [value] The present value. Typing replaces it, unless it is to be `edited`.
 * @property {boolean} [edited]
 * @property {boolean} [concealed] It is not shown until the user asks.
 * @property {string} [expected] What has to be typed.
 */

/**
 * A text area turns every line end into LF. Lines get theirs back, and new lines that of the first.
 * @param {string} text @param {string} original
 */
function withLineEnds(text, original) {
  if (text === original.replace(/\r\n?/g, '\n')) return original;
  const ends = new Map([...original.matchAll(/([^\r\n]*)(\r\n?|\n)/g)].map(([, line, end]) => [line, end]));
  const usual = original.match(/\r\n?|\n/)?.[0] ?? '\n';
  return text.replace(/([^\n]*)\n/g, (_, line) => line + (ends.get(line) ?? usual));
}

export class Input {
  /** @param {Field} field */
  constructor(field) {
    this.field = field;
    /** @type {HTMLInputElement} */
    this.control = h(field.tag ?? 'input', { autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false', ...field.input }, field.content);
    if (field.value) this.control.value = field.value;
    if (field.concealed) this.control.classList.add('secret');
    this.now = h('div');
    const reveal = h('input', { type: 'checkbox', onchange: () => this.control.classList.toggle('secret') });
    this.element = h('div', {}, h('label', {}, field.name, this.control), field.concealed && h('label', {}, 'Show the value', reveal), this.now);
  }

  value() {
    const { type, checked, files, value } = this.control;
    if (type === 'checkbox') return checked;
    if (type === 'file') return files?.[0];
    return type === 'textarea' ? withLineEnds(value, this.field.value ?? '') : value.trim();
  }

  isComplete() {
    return this.control.validity.valid && (this.field.expected ?? this.value()) === this.value();
  }

  mistake() {
    const { type, value, validity, validationMessage } = this.control;
    // Browsers take 1e2 for a number.
    if (type === 'number' && (validity.badInput || /\D/.test(value))) return `${this.field.name}: type a whole number, in digits.`;
    return validity.valid || validity.valueMissing ? '' : `${this.field.name}: ${validationMessage}`;
  }

  // Only fields for text take the focus: a stray key must not tick a box.
  focus() {
    if (['checkbox', 'file'].includes(this.control.type)) return false;
    this.control.focus();
    if (this.field.edited) this.control.setSelectionRange(0, 0);
    else this.control.select?.();
    return true;
  }

  /**
   * Keeps what was typed, and shows a colleague's value beside it.
   * @param {Field} field
   */
  compare({ value = '', concealed, tag }) {
    const shown = h(tag === 'textarea' ? 'pre.output' : 'code', {}, concealed ? masked(value, MASK) : value);
    this.now.replaceChildren(value === (this.field.value ?? '') ? '' : h('p', {}, 'Now: ', shown));
  }
}
