// Reads the escape sequences of terminals: colors and emphasis become classes, and all else is dropped.

// Control sequences, strings such as links and titles, other escapes, and single control characters, also those that reorder text.
const CODES = /\x1b\[([0-?]*)[ -/]*([@-~])|\x1b[\]PX^_][^\x07\x1b]*(?:\x07|\x1b\\)?|\x1b[ -/]*[0-~]|[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g;
// Black and white have no class: one of them would be invisible.
const COLORS = ['', 'red', 'green', 'yellow', 'blue', 'magenta', 'cyan', ''];
const EMPHASIS = { 1: 'bold', 2: 'dim', 3: 'italic', 4: 'underline' };

export const plain = (text) => text.replace(CODES, '');

// The nearest of the page's colors, which are readable in both themes.
function nearest(rgb) {
  const [low, high] = [Math.min(...rgb), Math.max(...rgb)];
  return high - low < high / 4 ? '' : COLORS[rgb.reduce((bits, part, at) => bits | (part > (low + high) / 2) << at, 0)];
}

function indexed(index) {
  if (index < 16) return COLORS[index % 8];
  return index < 232 ? nearest([36, 6, 1].map((step) => Math.floor((index - 16) / step) % 6)) : '';
}

function restyle(old, parameters) {
  let style = { ...old };
  const codes = parameters.split(';');
  while (codes.length) {
    const [code, ...own] = codes.shift().split(':').map(Number);
    if ([38, 48, 58].includes(code)) {
      const [mode, ...values] = own.length ? own : codes.splice(0, codes[0] === '5' ? 2 : 4).map(Number);
      if (code === 38) style.color = mode === 5 ? indexed(values[0]) : nearest(values.slice(-3));
    } else if (code === 0) style = {};
    else if (EMPHASIS[code]) style[code] = EMPHASIS[code];
    else if (code === 22) style[1] = style[2] = '';
    else if (code === 23 || code === 24) style[code - 20] = '';
    else if ((code >= 30 && code <= 39) || (code >= 90 && code <= 97)) style.color = COLORS[code % 10];
  }
  return style;
}

// Splits a line into parts, as [text, classes]. Its style at the end is that of the next line's start.
export function styled(text, start = {}) {
  // A progress bar overwrites its line.
  const line = text.split('\r').findLast(plain) ?? '';
  const parts = [];
  let [style, at] = [start, 0];
  const take = (end) => end > at && parts.push([line.slice(at, end), Object.values(style).filter(Boolean).join(' ')]);
  for (const match of line.matchAll(CODES)) {
    take(match.index);
    if (match[2] === 'm') style = restyle(style, match[1]);
    at = match.index + match[0].length;
  }
  take(line.length);
  return { parts, style };
}
