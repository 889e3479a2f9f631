// @ts-check
// Line icons on a grid of 24 units. Text beside them says the same.

import { svg } from './dom.js';

const RING = 'M3 12a9 9 0 1 0 18 0a9 9 0 1 0-18 0';
/** @type {Record<string, string>} */
const PATHS = {
  overview: 'M4 4h6v8H4zM14 4h6v4h-6zM14 12h6v8h-6zM4 16h6v4H4z',
  problems: 'M12 4l9.5 16h-19zM12 10v4M12 17v.1',
  history: `${RING}M12 7v5l3 2`,
  stacks: 'M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5',
  services: 'M12 3l8 4.5v9L12 21l-8-4.5v-9zM4 7.5l8 4.5 8-4.5M12 12v9',
  tasks: 'M9 6h11M9 12h11M9 18h11M4 6h1M4 12h1M4 18h1',
  routes: `${RING}M3 12h18M12 3c-5 5-5 13 0 18c5-5 5-13 0-18`,
  volumes: 'M4 6c0 4 16 4 16 0S4 2 4 6v12c0 4 16 4 16 0V6M4 12c0 4 16 4 16 0',
  images: 'M3 4h18v5H3zM5 9v11h14V9M10 13h4',
  secrets: 'M5 11h14v10H5zM8 11V7a4 4 0 0 1 8 0v4M12 15v2',
  configs: 'M5 3h9l5 5v13H5zM14 3v5h5M9 13h6M9 17h6',
  nodes: 'M3 4h18v6H3zM3 14h18v6H3zM7 7h.1M7 17h.1',
  networks: 'M9 3h6v5H9zM3 16h6v5H3zM15 16h6v5h-6zM12 8v4M6 16v-4h12v4',
  events: 'M3 12h4l3-8 4 16 3-8h4',
  audit: 'M12 3l8 3v6c0 5-4 8-8 9c-4-1-8-4-8-9V6zM9 12l2 2 4-4',
  search: 'M4 11a7 7 0 1 0 14 0a7 7 0 1 0-14 0M16 16l5 5',
  menu: 'M4 6h16M4 12h16M4 18h16',
  good: `${RING}M8 12l3 3 5-6`,
  release: 'M3 3h8l10 10-8 8L3 11zM8 8h.1',
  restart: 'M20 12a8 8 0 1 1-3-6l3 3M20 4v5h-5',
  shell: 'M4 6l6 6-6 6M13 18h7',
};

/** @param {string} name */
export const icon = (name) => svg('svg', { class: 'icon', viewBox: '0 0 24 24', 'aria-hidden': 'true' }, svg('path', { d: PATHS[name] }));
