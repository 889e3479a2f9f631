// Shows volumes: all of them, and one with its copies and backups.

import { h } from './dom.js';
import { backUp, remove } from './actions.js';
import { buttons, byHealth, excerpt, facts, joined, link, list, missing, nodeLink, pairs, problemHealth, problemsOf, prose, rank, serviceLinks, stackLink, state, table, time } from './components.js';
import { remote, withRemote } from './remote.js';
import { problemList } from './problems.js';
import { restore } from './repairs.js';
import { find } from './store.js';
import { bytes, dayAndTime } from './format.js';
import { sizeColumns, sizePlots } from './volume-sizes.js';

const LOST = ['missing', 'emptied', 'replaced'];
const isRunning = (job) => job && !['done', 'failed', 'cancelled'].includes(job.phase);
const isBad = (copy) => copy.node_down || LOST.includes(copy.state);

// Adds its health, and what is wrong or in progress.
export function assess(volume) {
  const { job, copies } = volume;
  const current = copies.filter((copy) => copy.state === 'current');
  const places = current.length ? current : copies.filter((copy) => copy.state !== 'absent');
  const wrong = [
    ...copies.filter((copy) => LOST.includes(copy.state)).map((copy) => `its data on ${copy.hostname} is ${copy.state}`),
    ...places.filter((copy) => copy.node_down && copy.state !== 'shared').map((copy) => `${copy.hostname} is down`)
      .filter((text) => !volume.problems.some((problem) => problem.includes(`node ${text}`))),
    ...volume.problems,
  ];
  if (job?.phase === 'failed' && !wrong.some((text) => text.includes(job.error))) wrong.push(`the last ${job.kind} failed: ${job.error}`);
  const row = { ...volume, key: volume.name, places, says: wrong.join('; ') };
  const [problem] = problemsOf('volume', volume.name);
  if (problem) return { ...row, health: problemHealth(problem), status: 'needs attention', says: problem.why };
  if (isRunning(job)) {
    const share = job.total_bytes ? `, ${bytes(job.done_bytes)} of ${bytes(job.total_bytes)}` : '';
    return { ...row, health: 'working', status: `${job.kind} in progress`, says: [`${job.phase}${share}`, ...wrong].join('; ') };
  }
  // The list has the node that is down instead of its volumes.
  if (places.some((copy) => isBad(copy) && copy.state !== 'shared')) return { ...row, health: 'bad', status: 'unavailable' };
  return volume.users.length ? { ...row, health: 'good', status: 'in use' } : { ...row, health: 'past', status: 'unused' };
}

const users = (volume) => serviceLinks(volume.users.map((user) => user.replace(/^service (?=\S+$)/, '')));
const places = (volume) => joined(volume.places.map((copy) => nodeLink(copy.node, copy.hostname)), 3);
const standby = (volume) => joined(volume.spares.filter((spare) => spare.role === 'standby').map((spare) => h('span', {}, `${spare.hostname} `, h('span.quiet', {}, time(spare.at)))));
const lastBackup = (volume) => (volume.backed_up ? time(volume.backed_up) : h('span.quiet', {}, 'never'));

// With a node, the sizes are those of its copies.
const columns = (node = '') => [
  { name: 'Volume', kind: 'main', by: 'name', cell: (volume) => link('volumes', volume.name, volume.name) },
  { name: 'State', kind: 'status', by: rank, cell: (volume) => state(volume.health, volume.status) },
  { name: 'Used by', kind: 'wide', cell: users },
  { name: 'Node', by: (volume) => volume.places[0]?.hostname ?? '', cell: places },
  ...sizeColumns(node),
  { name: 'Standby', kind: 'wide', cell: standby },
  { name: 'Last backup', kind: 'end', by: (volume) => -volume.backed_up, cell: (volume) => [h('span.narrow', {}, 'last backup: '), lastBackup(volume)] },
  { name: 'Message', kind: 'note', cell: (volume) => excerpt(volume.says) },
];

export const volumeTable = (label, rows, node = '') => table({ label, columns: columns(node), rows: rows.map(assess).sort(byHealth), empty: 'No volumes.' });

export const volumes = () => ({
  title: 'Volumes',
  content: withRemote('/api/volumes', (rows) => [
    list({
      label: 'All volumes', columns: columns(), rows: rows.map(assess).sort(byHealth), empty: 'There are no volumes.',
      filter: 'Filter by name, node or service', text: (volume) => [volume.name, volume.stack, volume.users, volume.status, volume.places.map((copy) => copy.hostname)],
    }),
    rows.length > 0 && h('p.legend', {}, 'A size is the space that a volume takes on the disks of all its nodes, without spare copies.'),
  ]),
});

const copyColumns = [
  { name: 'Node', kind: 'main', cell: (copy) => nodeLink(copy.node, copy.hostname) },
  { name: 'Copy', kind: 'status', cell: (copy) => state(isBad(copy) ? 'bad' : ['current', 'shared', 'standby'].includes(copy.state) ? 'good' : 'past', copy.state) },
  { name: 'Details', kind: 'note', cell: (copy) => (copy.role ? [`${bytes(copy.bytes)}, from `, time(copy.at)] : [copy.replicas.length && `data of ${copy.replicas.join(', ')}`, copy.node_down && 'its node is down'].filter(Boolean).join('; ')) },
];
const backupColumns = [
  { name: 'Time', kind: 'main', by: 'at', cell: (backup) => dayAndTime(backup.at) },
  { name: 'Size', kind: 'number', by: 'bytes', cell: (backup) => bytes(backup.bytes) },
  { name: 'Target', by: 'target', cell: (backup) => backup.target },
  { name: 'Content', kind: 'end', cell: (backup) => (backup.dump ? 'dump' : 'files') },
  { name: 'Snapshot', kind: 'wide', cell: (backup) => h('code', {}, backup.snapshot.slice(0, 8)) },
];

export function volume(target) {
  const { data } = remote('/api/volumes');
  if (!data) return { title: target, content: withRemote('/api/volumes') };
  const listed = find(data, target);
  if (!listed) return missing('Volume');
  const found = assess(listed);
  const { name, job } = found;
  const restoring = (test) => ({ name: '', kind: 'line', cell: (source) => test(source) && buttons(source, [['Restore', () => restore(found, source, data)]]) });
  const copies = [...found.copies, ...found.spares.map((spare) => ({ ...spare, state: spare.role }))];
  return {
    title: name,
    aside: [state(found.health, found.status), found.id && buttons(found, [!isRunning(job) && ['Back up now', backUp], ['Remove', remove('volume')]])],
    content: withRemote('/api/volumes', () => [
      problemList(problemsOf('volume', name)) || (found.says && h(`p.says${found.health === 'bad' ? '' : '.calm'}`, {}, prose(found.says))),
      facts([
        ['Used by', users(found)],
        ['Stack', stackLink(found.stack)],
        ['Last backup', [lastBackup(found), found.backup_target && ` in ${found.backup_target}`]],
        ['Last job', job && !isRunning(job) && [`${job.kind} ${job.phase}, `, time(job.since)]],
        ['Driver', found.driver || 'local'],
        ['Created', found.created > 0 && time(found.created)],
        ['Options', pairs(found.options)],
        ['Labels', pairs(found.labels)],
      ]),
      sizePlots(name),
      h('h2', {}, 'Copies'),
      table({ label: `Copies of ${name}`, columns: [...copyColumns, restoring((copy) => copy.role)], rows: copies.map((copy, key) => ({ ...copy, key })), empty: 'No node has its data yet.' }),
      h('h2', {}, 'Backups'),
      withRemote(`/api/volumes/${encodeURIComponent(name)}/backups`, (rows) => table({ label: `Backups of ${name}`, columns: [...backupColumns, restoring(() => true)], first: 10, rows: rows.map((row, key) => ({ ...row, key })), empty: 'It has no backups.' })),
    ]),
  };
}
