// Shows secrets and configs. The data of a secret cannot be requested.

import { h } from './dom.js';
import { remove } from './actions.js';
import { buttons, facts, link, list, masked, missing, pairs, serviceLinks, stackLink, table, time } from './components.js';
import { remote, withRemote } from './remote.js';
import { changeFile } from './repairs.js';
import { find } from './store.js';
import { bytes } from './format.js';

const TITLES = { secret: 'Secret', config: 'Config' };

function usedBy(file, limit) {
  if (file.in_use.length) return file.in_use.map(({ version, services }, index) => [index > 0 && '; ', serviceLinks(services, limit), ` (version ${version})`]);
  return file.services.length ? serviceLinks(file.services, limit) : h('span.quiet', {}, 'unused');
}

const columns = (kind) => [
  { name: TITLES[kind], kind: 'main', by: 'name', cell: (file) => link(`${kind}s`, file.id, file.name) },
  { name: 'Stack', kind: 'wide', by: 'stack', cell: (file) => stackLink(file.stack) },
  { name: 'Version', kind: 'wide number', by: 'version', cell: (file) => file.versions },
  { name: 'Changed', kind: 'end', by: (file) => -file.changed, cell: (file) => time(file.changed) },
  { name: 'Used by', kind: 'note', by: (file) => file.services.length, cell: (file) => [file.services.length > 0 && h('span.narrow', {}, 'used by '), usedBy(file)] },
];

export const fileTable = (kind, label, rows) => table({ label, rows, columns: columns(kind), without: ['Stack'] });

export const files = (kind) => () => ({
  title: `${TITLES[kind]}s`,
  content: withRemote(`/api/${kind}s`, (rows) => list({
    label: `All ${kind}s`, columns: columns(kind), rows, empty: `There are no ${kind}s.`,
    filter: `Filter ${kind}s by name or service`, text: (file) => [file.name, file.stack, file.services],
  })),
});

const content = ({ text, bytes: size }) => (text === null ? h('p.quiet', {}, `${bytes(size)} of binary data.`) : h('pre.output', { tabindex: 0 }, masked(text)));

const contents = (versions) => versions.map((one) => h('div', { 'data-key': one.version }, versions.length > 1 && h('h3', {}, one.heading), content(one)));

export const file = (kind) => (target) => {
  const { data } = remote(`/api/${kind}s`);
  if (!data) return { title: TITLES[kind], content: withRemote(`/api/${kind}s`) };
  const found = find(data, target);
  if (!found) return missing(TITLES[kind]);
  const { id } = found;
  return {
    title: found.name,
    aside: buttons(found, [['Change', () => changeFile(kind, found)], ['Remove', remove(kind)]]),
    content: [
      facts([
        ['Used by', usedBy(found, Infinity)],
        ['Stack', stackLink(found.stack)],
        ['Version', found.in_use.length ? found.versions : [`${found.version}, from `, time(found.changed)]],
        ['Newest version', found.in_use.length > 0 && [`${found.version}, from `, time(found.changed)]],
        ['Created', time(found.created)],
        ['Template', found.template && 'expanded for each task'],
        ['Labels', pairs(found.labels)],
        ['ID', h('code', {}, found.id)],
      ]),
      h('h2', {}, 'Data'),
      kind === 'config' ? withRemote(`/api/configs/${id}/data`, contents) : h('p.empty', {}, 'The data of a secret cannot be read back. Only the tasks that use it get it.'),
    ],
  };
};
