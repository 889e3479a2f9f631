// Encodes keys and pasted text as xterm does.

const ARROWS = { ArrowUp: 'A', ArrowDown: 'B', ArrowRight: 'C', ArrowLeft: 'D', Home: 'H', End: 'F' };
const FUNCTIONS = { F1: 'P', F2: 'Q', F3: 'R', F4: 'S' };
const NUMBERED = { Insert: 2, Delete: 3, PageUp: 5, PageDown: 6, F5: 15, F6: 17, F7: 18, F8: 19, F9: 20, F10: 21 };
const PLAIN = { Enter: '\r', Tab: '\t', Escape: '\x1b', Backspace: '\x7f' };

// Layouts without Latin letters have their shortcuts where a US keyboard has them.
const inLatin = (key, code) => (/^[^\x00-\x7f]$/.test(key) && code.startsWith('Key') ? code.slice(3) : key);

export const isCopy = ({ key, code, ctrlKey, shiftKey, metaKey }) => (metaKey || (ctrlKey && shiftKey)) && /^c$/i.test(inLatin(key, code));

// Returns the codes of a key; nothing for text, which arrives as input, and for the browser's shortcuts.
export function encode({ key, code = '', ctrlKey = false, altKey = false, shiftKey = false, metaKey = false }, applicationKeys) {
  if (metaKey || (key === 'Insert' && (shiftKey || ctrlKey)) || (key === 'Tab' && shiftKey)) return undefined;
  const modifiers = 1 + shiftKey + 2 * altKey + 4 * ctrlKey;
  const letter = ARROWS[key] ?? FUNCTIONS[key];
  if (letter && modifiers > 1) return `\x1b[1;${modifiers}${letter}`;
  if (letter) return `\x1b${applicationKeys || FUNCTIONS[key] ? 'O' : '['}${letter}`;
  if (NUMBERED[key]) return `\x1b[${NUMBERED[key]}${modifiers > 1 ? `;${modifiers}` : ''}~`;
  if (PLAIN[key]) return (altKey ? '\x1b' : '') + PLAIN[key];
  // Both together are AltGr, and on a Mac, Option types characters.
  if (ctrlKey === altKey) return undefined;
  if (altKey) return /^[a-z.]$/.test(key) && !navigator.platform.startsWith('Mac') ? `\x1b${key}` : undefined;
  const latin = inLatin(key, code);
  if (/^v$/i.test(latin) || (shiftKey && /^[a-z]$/i.test(latin))) return undefined;
  return /^[ @-_a-z]$/.test(latin) ? String.fromCharCode(latin.charCodeAt(0) & 31) : undefined;
}

// Control characters are dropped, so that pasted text cannot end its own brackets.
export function pasted(text, bracketed) {
  const clean = text.replace(/\r?\n/g, '\r').replace(/[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]/g, '');
  return bracketed ? `\x1b[200~${clean}\x1b[201~` : clean;
}
