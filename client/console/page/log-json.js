// @ts-check
// Formats structured log lines for people, as `weft service logs --pretty` does.

import { plain } from './ansi.js';

// The keys of common logging libraries.
const LEVELS = ['level', 'severity', 'levelname', 'log.level', '@l'];
const MESSAGES = ['msg', 'message', 'event', '@m'];

// Long IDs must not be rounded. In a browser without `rawJSON` this throws, so the line stays as it is.
/** @type {(key: string, value: unknown, context?: any) => unknown} */
const exact = (_, value, context) => (Number.isInteger(value) && !Number.isSafeInteger(value) ? /** @type {any} */ (JSON).rawJSON(context.source) : value);

/** @param {string} text */
function parse(text) {
  try {
    return /^\s*\{/.test(text) ? Object.entries(JSON.parse(text, exact)) : [];
  } catch {
    return [];
  }
}

// Puts the level and the message first, and fields of several lines, such as a stack trace, last.
/** @param {LogLine} line @returns {LogLine} */
export function readable(line) {
  const fields = new Map(line.note ? [] : parse(line.text));
  if (!fields.size) return line;
  /** @param {string[]} keys */
  const take = (keys) => {
    const key = keys.find((one) => typeof fields.get(one) === 'string');
    if (!key) return '';
    const value = fields.get(key);
    fields.delete(key);
    return value;
  };
  const level = take(LEVELS).toUpperCase();
  const color = /^(ERR|FATAL|CRIT|PANIC)/.test(level) ? 'red' : level.startsWith('WARN') ? 'yellow' : 'bold';
  const words = [[level, color], [take(MESSAGES), '']].filter(([text]) => text);
  const blocks = [];
  for (const [key, value] of fields) {
    const text = typeof value === 'string' ? value : '';
    if (text.includes('\n')) blocks.push([`\n${key}: ${text.trimEnd()}`, '']);
    else words.push([`${key}=${/^[^ "=]+$/.test(text) ? text : JSON.stringify(value)}`, 'dim']);
  }
  // Parsing has turned escaped control characters into real ones.
  const parts = [...words.map(([text, classes], index) => [index ? ` ${text}` : text, classes]), ...blocks]
    .map(([text, classes]) => [plain(text).replaceAll('\n', '\n    '), classes]);
  return { ...line, parts, text: parts.map(([text]) => text).join('') };
}
