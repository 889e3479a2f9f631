// Shows the images that the managers store, and those that services get from registries.

import { h } from './dom.js';
import { remove } from './actions.js';
import { buttons, command, list, serviceLinks, stackLink, state, time } from './components.js';
import { withRemote } from './remote.js';
import { bytes } from './format.js';

const name = { name: 'Image', kind: 'main', by: 'name', cell: (image) => [image.name, ['cached', 'replaced'].includes(image.origin) && h('span.quiet', {}, ` ${image.origin}`)] };
const digest = { name: 'Digest', kind: 'wide', cell: (image) => (image.digest ? h('code', { title: image.digest }, image.digest.slice(7, 19)) : h('span.quiet', {}, 'not resolved')) };
const usedBy = { name: 'Used by', kind: 'line', by: (image) => -image.services.length, cell: (image) => serviceLinks(image.services) };

const storedColumns = (managers) => [
  name,
  { name: 'Managers', kind: 'status', by: 'copies', cell: ({ copies }) => (copies ? state(copies < managers ? 'working' : 'good', `on ${copies} of ${managers}`) : state('bad', 'missing')) },
  { name: 'Stack', kind: 'wide', by: 'stack', cell: (image) => stackLink(image.stack) },
  digest,
  { name: 'Architectures', kind: 'wide', cell: (image) => image.architectures.join(', ') },
  { name: 'Stored', by: (image) => -image.created, cell: (image) => time(image.created) },
  { name: 'Size', kind: 'number', by: 'size', cell: (image) => bytes(image.size) },
  usedBy,
  { name: '', kind: 'line', cell: (image) => !image.services.length && buttons(image, [['Remove', remove('image')]]) },
];

const text = (image) => [image.name, image.digest, image.stack, image.services];

export const images = () => ({
  title: 'Images',
  content: withRemote('/api/images', ({ managers, stored, pulled }) => [
    h('h2', {}, 'Stored by the managers'),
    list({ label: 'Stored images', columns: storedColumns(managers), rows: stored, filter: 'Filter stored images', text, empty: ['None. To run an image without a registry: ', command('weft image push IMAGE')] }),
    h('h2', {}, 'From registries'),
    list({ label: 'Images from registries', columns: [name, digest, usedBy], rows: pulled.map((image) => ({ ...image, key: image.name + image.digest })), filter: 'Filter images from registries', text, empty: 'No service runs one.' }),
  ]),
});
