// Opens the cluster state store without Raft, so that commands commit at once, and builds the operations that tests often submit.

import { seededRandom } from '../../../../lib/base/random.js'
import type { Storage } from '../../../../lib/base/storage/storage.js'
import { releaseLevel } from '../../../../lib/base/version.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { defaultClusterSettings } from '../../../../lib/model/cluster.js'
import { ownSoftware } from '../../../../lib/model/level.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { type Propose, Store } from '../../../../lib/protocol/store/store.js'
import type { Tables } from '../../../../lib/protocol/store/tables.js'
import { someAccess } from './access.js'

export interface Harness {
  readonly store: Store
  readonly clock: ManualClock
  /** Submits as the leader. */
  submit(...ops: Op[]): Promise<number>
  /** The proposed log entries, for other replicas to apply. */
  readonly log: Uint8Array[]
}

export async function openHarness({
  storage,
  seed = 1,
}: {
  readonly storage?: Storage
  readonly seed?: number
} = {}): Promise<Harness> {
  const clock = new ManualClock()
  const log: Uint8Array[] = []
  const propose: Propose = async (data, { more = [] }) => {
    log.push(data, ...more)
    const outcomes = [data, ...more].map((entry) => store.apply(entry, { index: store.appliedIndex + 1, term: 1 }))
    store.applied(store.appliedIndex)
    return outcomes.at(-1)!
  }
  const store = await Store.open({
    clock,
    random: seededRandom(seed),
    propose,
    ...(storage && { storage }),
  })
  return { store, clock, log, submit: async (...ops) => (await store.submit(ops, { by: 'leader' })).version }
}

/** Counts later writes of the cluster record, which can be large. */
export function clusterWrites({ store }: Pick<Harness, 'store'>): () => number {
  const tables = store.view() as Tables
  const write = tables.write.bind(tables)
  let count = 0
  tables.write = (row) => {
    if (row.kind === 'cluster') count++
    write(row)
  }
  return () => count
}

export const put = (key: string, text = 'v'): Op => ({ op: 'kv.put', key, value: Uint8Array.from(Buffer.from(text)) })

/** The operation that bootstraps a cluster, at feature level 1. */
export const found: Op = {
  op: 'cluster.found',
  id: 'cluster00001',
  access: someAccess,
  settings: defaultClusterSettings,
}

/** The operation that raises a cluster to the feature level of this release. */
export const newestLevel: Op = { op: 'cluster.level', level: releaseLevel }

/** A sample node description. */
export const description = {
  hostname: 'h',
  os: 'linux',
  arch: 'x64',
  pid: 1,
  resources: { cpuNanos: 2e9, memoryBytes: 2 ** 30 },
  drivers: ['process'],
  software: ownSoftware,
}

/** The operations that add a ready worker. */
export function node(id: string, name = id): Op[] {
  return [
    { op: 'node.create', id, name, role: 'worker', availability: 'active', labels: {}, address: `${id}:1`, raftId: undefined },
    { op: 'node.status', id, state: 'ready', message: 'here' },
  ]
}

/** The operations that create a service and its pending tasks. */
export function service(id: string, name: string, replicas: number): Op[] {
  return [
    { op: 'service.create', id, spec: { name, task: { command: ['node', 'server.js'] }, mode: { replicas } } },
    { op: 'tasks.create', service: id, specVersion: 1, slotFrom: 1, slotTo: replicas, desired: 'running' },
  ]
}
