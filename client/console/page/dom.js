// Creates elements, and patches the DOM in place without losing focus, selection or scroll position.

let redraw = () => {};
export const onRedraw = (draw) => { redraw = draw; };
// Asks for the page to be drawn again.
export const refresh = () => redraw();

// h('a.name', { href }, 'text', element, [more]) creates an element. Handlers are properties: onclick.
/** @type {(what: string, attributes?: object, ...children: unknown[]) => any} */
export const h = (what, attributes, ...children) => {
  const [tag, ...classes] = what.split('.');
  const element = document.createElement(tag);
  if (classes.length) element.className = classes.join(' ');
  return fill(element, attributes, children);
};

export const svg = (tag, attributes, ...children) => fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (value === undefined || value === null || value === false) continue;
    if (name.startsWith('on')) element[name] = value;
    else element.setAttribute(name, value === true ? '' : value);
  }
  const present = children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false && child !== '');
  element.append(...present);
  return element;
}

const HANDLERS = ['onclick', 'oninput', 'onchange', 'onsubmit', 'onpointermove', 'onpointerleave'];
// Attributes that the user or the element itself controls are preserved.
const OWN = { DETAILS: ['open'], DIALOG: ['open'] };

const keyOf = (node) => (node.nodeType === Node.ELEMENT_NODE ? node.getAttribute('data-key') : null);
const matches = (a, b) => a.nodeName === b.nodeName && keyOf(a) === keyOf(b);

// Makes `old` equal to `next`, and returns the element that ends up in the DOM.
export function morph(old, next) {
  if (!matches(old, next)) {
    old.replaceWith(next);
    return next;
  }
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== next.data) old.data = next.data;
    return old;
  }
  // Custom elements manage their own classes and children.
  const custom = old.nodeName.includes('-');
  const own = custom ? ['class'] : OWN[old.nodeName] ?? [];
  for (const { name } of [...old.attributes]) {
    if (!next.hasAttribute(name) && !own.includes(name)) old.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  for (const handler of HANDLERS) old[handler] = next[handler];
  if (!custom) children(old, next);
  return old;
}

function children(old, next) {
  const keyed = new Map();
  for (const child of old.childNodes) {
    if (keyOf(child) !== null) keyed.set(keyOf(child), child);
  }
  const wanted = new Set([...next.childNodes].map(keyOf).filter((key) => key !== null));
  let place = old.firstChild;
  const drop = () => {
    const gone = place;
    place = place.nextSibling;
    gone.remove();
  };
  for (const child of [...next.childNodes]) {
    const key = keyOf(child);
    const known = key === null ? null : keyed.get(key);
    // What is in its way goes, since moving an element would end its shell or reload its logs.
    while (known && place && !wanted.has(keyOf(place))) drop();
    if (known && known !== place && matches(known, child)) {
      old.insertBefore(known, place);
      morph(known, child);
    } else if (place && matches(place, child)) {
      place = morph(place, child).nextSibling;
    } else {
      old.insertBefore(child, place);
    }
  }
  while (place) drop();
}
