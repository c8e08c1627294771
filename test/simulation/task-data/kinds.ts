/**
 * A sample service for each kind of storage that a task can use, for the tests of what happens to task data. The types require an
 * example for every kind.
 */
import type { Mount } from '../../../lib/model/data/mount.js'
import type { PlaceKind } from '../../../lib/model/data/storage-locations.js'
import type { ServiceSpec } from '../../../lib/model/spec/service.js'
import { modeLabels } from '../../../lib/model/stacks/stack-mode.js'

export interface Example {
  readonly mounts?: readonly Mount[]
  /** The image declares `VOLUME /data`. */
  readonly hasVolume?: true
  readonly isCompose?: true
  readonly files?: string
  /** Why the simulated Docker engine cannot run this kind. `inventory.test.ts` and the tests on a real engine still cover it. */
  readonly unsimulated?: string
}

const target = '/data'
const digest = `sha256:${'0'.repeat(64)}`

/**
 * The less obvious kinds: `directory` is a bind mount that ties its replica to the node, and `host` is one that does not.
 * `database` is an image's VOLUME that holds database files, and `inner` is a VOLUME inside a mount. `project` is a read-only
 * path in a Compose project's folder, `upload` is files that a deploy sends, and `process` is a process task's folder. `unknown`
 * is an image whose VOLUME paths no node has reported yet.
 */
export const examples: Readonly<Record<PlaceKind, Example>> = {
  volume: { mounts: [{ type: 'volume', source: 'rows-{{.Task.Slot}}', target }] },
  directory: { mounts: [{ type: 'bind', source: '/srv/rows', target, createSource: true }] },
  image: { hasVolume: true },
  database: { hasVolume: true },
  inner: { hasVolume: true, mounts: [{ type: 'volume', source: 'rows', target }], unsimulated: 'a container has one mount' },
  anonymous: { mounts: [{ type: 'volume', target }] },
  'compose-anonymous': { mounts: [{ type: 'volume', target }], isCompose: true },
  host: { mounts: [{ type: 'bind', source: '/srv/rows', target }] },
  'read-only-host': { mounts: [{ type: 'bind', source: '/srv/rows', target, readOnly: true }], unsimulated: 'no task writes it' },
  project: {
    mounts: [{ type: 'bind', source: '/srv/shop/html', target, readOnly: true }],
    isCompose: true,
    unsimulated: 'no task writes it',
  },
  upload: { mounts: [{ type: 'files', source: './html', digest, target, readOnly: true }], unsimulated: 'no task writes it' },
  'per-node': { mounts: [{ type: 'volume', source: 'rows-{{.Node.Hostname}}', target }] },
  shared: { mounts: [{ type: 'volume', source: 'rows', target, shared: true }], unsimulated: 'the hosts share no storage' },
  network: {
    mounts: [{ type: 'volume', source: 'rows', target, driverOptions: { type: 'nfs' } }],
    unsimulated: 'the hosts share no storage',
  },
  process: { files: digest, unsimulated: 'the hosts run only containers' },
  system: { mounts: [{ type: 'bind', source: '/run/docker.sock', target }], unsimulated: 'it holds no data' },
  scratch: { mounts: [{ type: 'tmpfs', target }], unsimulated: 'it holds no data' },
  unknown: { unsimulated: 'every pretended image is known' },
}

/** @param isCompose Labels the service for Compose mode (behaving as under `docker compose`), but without tying it to one node. */
export function specOf(kind: PlaceKind, { isCompose = examples[kind].isCompose === true } = {}): ServiceSpec {
  const { mounts, hasVolume, files } = examples[kind]
  const image = `registry.test/${hasVolume ? 'store' : 'app'}:v1`
  return {
    name: 'db',
    task: files === undefined ? { image, ...(mounts && { mounts }) } : { command: ['db'], files },
    ...(isCompose && { labels: { [modeLabels.mode]: 'compose', [modeLabels.dir]: '/srv/shop' } }),
    restart: { delayMs: 200 },
    update: { monitorMs: 500 },
  }
}
