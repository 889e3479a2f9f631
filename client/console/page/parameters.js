// @ts-check
// Keeps the state of a view in its address, after the "?", so that Back, a reload and a shared link restore it.

import { refresh } from './dom.js';

// In milliseconds. Browsers refuse more than 100 changes of the address in ten seconds, which a held key would make.
const TYPING = 150;
let known = location.hash;
let visits = 0;
let timer = 0;

const all = () => new URLSearchParams(location.hash.replace(/^[^?]*/, ''));

/** @param {string} name */
export const parameter = (name) => all().get(name) ?? '';

/**
 * Returns 0 for what is not a whole number above zero.
 * @param {string} name
 */
export const numberParameter = (name) => (/^\d{1,15}$/.test(parameter(name)) ? Number(parameter(name)) : 0);

// Counts the moves to another address, after which a view is built anew. Its own parameters are no move.
export function visit() {
  if (location.hash !== known) visits += 1;
  known = location.hash;
  return visits;
}

/**
 * Replaces the present entry of the browser's history, so that Back leaves the view in one step.
 * @param {Record<string, string | number>} values An empty one removes its parameter.
 */
export function setParameters(values) {
  visit();
  const next = all();
  for (const [name, value] of Object.entries(values)) {
    if (value) next.set(name, String(value));
    else next.delete(name);
  }
  history.replaceState(null, '', `${location.hash.split('?')[0] || '#/'}${next.size ? `?${next}` : ''}`);
  known = location.hash;
  refresh();
}

/**
 * The handlers of a field, which call `save` with its text at a pause in the typing, and when the field is left.
 * @param {(text: string) => void} save
 */
export function whenTyped(save) {
  const shownIn = visit();
  /** @param {{ target: HTMLInputElement }} event */
  const onchange = ({ target }) => {
    clearTimeout(timer);
    // After Back, the text would end up in the address of another view.
    if (visit() === shownIn) save(target.value);
  };
  /** @param {{ target: HTMLInputElement }} event */
  const oninput = (event) => {
    clearTimeout(timer);
    timer = setTimeout(onchange, TYPING, { target: event.target });
  };
  return { oninput, onchange };
}
