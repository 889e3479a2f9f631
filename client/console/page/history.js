// Views of the cluster's events and the audit log.

import { h } from './dom.js';
import { remote } from './remote.js';
import { store } from './store.js';
import { link, nodeName, state, table } from './components.js';
import { filter, matching } from './controls.js';
import { clock } from './format.js';
import { noRows } from './tables.js';

const PLACES = { node: 'nodes', service: 'services', task: 'tasks', network: 'networks' };

const name = (event) => {
  const place = PLACES[event.kind];
  return place && store[place].has(event.id) ? link(place, event.id, event.name) : event.name;
};
const at = { name: 'Time', kind: 'time', cell: (row) => h('time', { datetime: new Date(row.at).toISOString() }, clock(row.at)) };
const happened = (event) => [event.bad ? state('bad', event.text) : event.text, event.node && h('span.quiet', {}, ` on ${nodeName(event.node)}`)];
const columns = [
  at,
  { name: 'Object', kind: 'main', cell: (event) => [h('span.quiet', {}, `${event.kind} `), name(event)] },
  { name: 'What happened', kind: 'note.long', cell: happened },
];

const eventTable = (label, rows) => table({
  label, columns, empty: noRows(store.events, 'Nothing happened in the last 15 minutes.'),
  rows: rows.map((event) => ({ ...event, key: `${event.revision} ${event.kind} ${event.id}`, health: undefined })),
});

export function events() {
  const rows = matching(store.events, (event) => [event.kind, event.name, event.text, nodeName(event.node ?? '')]);
  return { title: 'Events', content: [h('div.bar', {}, filter('Filter events'), h('span.quiet', {}, 'Every change since 15 minutes before you opened the console. ', h('a', { href: '#/history' }, 'History'), ' has the last week.')), eventTable('Events', rows)] };
}

export function audit() {
  const { data, error } = remote('/api/audit');
  const records = data ?? [];
  const rows = matching(records, (record) => [record.actor, record.summary])
    .map((record) => ({ ...record, key: `${record.revision} ${record.summary}` }));
  const changes = [
    at,
    { name: 'Who', kind: 'main', cell: (record) => record.actor.replace(/^spiffe:\/\/[^/]+\//, '') },
    { name: 'From', kind: 'wide', cell: (record) => record.origin },
    { name: 'Change', kind: 'note.long', cell: (record) => record.summary },
  ];
  const content = error
    ? h('p.says', {}, error)
    : table({ label: 'Changes by users', rows, columns: changes, empty: data ? noRows(records, 'There are no changes.') : 'Loading…' });
  return { title: 'Audit log', content: [h('div.bar', {}, filter('Filter changes')), content] };
}
