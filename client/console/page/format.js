// Formats numbers and times.

import { now } from './store.js';

const UNITS = [[86_400, 'd'], [3_600, 'h'], [60, 'min'], [1, 's']];

export const number = (value) => value.toLocaleString('en');
export const plural = (count, noun) => `${number(count)} ${noun}${count === 1 ? '' : 's'}`;

export const capitalized = (text) => text.charAt(0).toUpperCase() + text.slice(1);

// "5 min". Uses the largest unit of which there are at least two.
export function duration(milliseconds) {
  const seconds = Math.max(1, Math.round(milliseconds / 1000));
  const [length, unit] = UNITS.find(([length]) => seconds >= 2 * length) ?? [1, 's'];
  return `${Math.floor(seconds / length)} ${unit}`;
}

export const ago = (at) => (at ? now() - at < 5_000 ? 'now' : `${duration(now() - at)} ago` : '');

// Local time in ISO format. Intl's formatters are slow to create, which would delay the first view.
const local = (at) => new Date(at - new Date(at).getTimezoneOffset() * 60_000).toISOString();
const timeOfDay = (at) => local(at).slice(-13, -5);

export const day = (at) => local(at).split('T')[0];
export const dayAndTime = (at) => `${day(at)} ${timeOfDay(at)}`;

// Time of day, with the date if it is not today.
export const clock = (at) => (day(at) === day(Date.now()) ? timeOfDay(at) : dayAndTime(at));

export const minute = (at) => timeOfDay(at).slice(0, 5);

// Round local times for the axis of an hour, a day or a week.
export function timeTicks(from, to) {
  const DAY = 86_400_000;
  const step = [DAY / 96, DAY / 4].find((length) => to - from < 5 * length) ?? DAY;
  const ticks = [];
  for (let at = to - Date.parse(local(to)) % step; at > from; at -= step) ticks.push({ at, text: step < DAY ? minute(at) : new Date(at + DAY / 2).toDateString().slice(0, 3) });
  return ticks;
}

export function bytes(count) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let unit = 0;
  while (count >= 1024 && unit < units.length - 1) {
    count /= 1024;
    unit += 1;
  }
  return `${count >= 100 ? Math.round(count) : Math.round(count * 10) / 10} ${units[unit]}`;
}

export const cpus = (nano) => plural(Math.round(nano / 1e8) / 10, 'CPU');
