/**
 * Performs each operation that can affect a task's data (restart, drain, removal and so on) on the service `db` of a simulated
 * cluster. The types require an entry for every operation. The tests track the data by a marker file that they wrote beforehand.
 */
import assert from 'node:assert/strict'
import { isSkeinError } from '../../../lib/base/errors.js'
import type { DataOperation } from '../../../lib/model/data/fates.js'
import type { ServiceSpec } from '../../../lib/model/spec/service.js'
import type { Cluster } from '../../../lib/protocol/contract/cluster.js'
import type { Container } from '../drill/simulated/engine.js'
import type { Host } from '../drill/simulated/host.js'
import type { DataSite } from './site.js'

export interface Scene {
  readonly site: DataSite
  /** In the service's namespace. */
  readonly cluster: Cluster
  /** The host on which the marker file was written. */
  readonly host: Host
  readonly container: Container
}

/** May resolve with a function that brings the marker's host back into service. */
type PerformOperation = (scene: Scene) => Promise<unknown>

const update = ({ cluster }: Scene, change: (spec: ServiceSpec) => ServiceSpec) => cluster.services.update('db', change)
const withEnv = (spec: ServiceSpec): ServiceSpec => ({ ...spec, task: { ...spec.task, env: { VERSION: '2' } } })
const onItsHost = ({ host }: Scene) => ({ placement: { constraints: [`node.name == ${host.name}`] } })

async function drain({ site, host }: Scene, moveVolumes: boolean) {
  const { nodes } = site.terminal.cluster
  const isRefused = await nodes.drain(host.name, { moveVolumes }).then(
    () => false,
    (error: unknown) => {
      if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && /^(?:stranded|data-left)$/.test(error.detail.reason ?? '')) return true
      throw error
    },
  )
  if (isRefused) {
    assert.equal((await nodes.get(host.name)).availability, 'active', 'a refused drain changes nothing')
    await nodes.drain(host.name, { moveVolumes, force: true })
    site.wasForced = true
  }
  return () => nodes.activate(host.name)
}

/** A snapshot and a backup change no task, so they do nothing here. `run-scenario.ts` checks what they contain. */
export const operations: Readonly<Record<DataOperation, PerformOperation>> = {
  restart: async ({ host, container }) => host.engine.crash(container),
  update: (scene) => update(scene, withEnv),
  'start-first': (scene) =>
    update(scene, (spec) => ({ ...withEnv(spec), ...onItsHost(scene), update: { ...spec.update, order: 'start-first' } })),
  remount: (scene) =>
    update(scene, (spec) => ({
      ...spec,
      task: { ...spec.task, mounts: [{ type: 'volume', source: 'other', target: '/data' }] },
    })),
  async stop({ site, cluster }) {
    await cluster.services.scale('db', 0)
    await site.sleep(15_000)
    await cluster.services.scale('db', 1)
  },
  // The marker is in the second replica, which this removes.
  'scale-down': ({ cluster }) => cluster.services.scale('db', 1),
  async reboot({ site, host }) {
    await host.peer?.drainForShutdown()
    // Each simulated fault returns the function that ends it. The peer may start again, but only once `boot` restores the power.
    const allowPeer = await host.stopPeer('stop-tasks')
    const boot = host.cutPower()
    allowPeer()
    await site.sleep(3_000)
    return boot
  },
  drain: (scene) => drain(scene, false),
  move: (scene) => drain(scene, true),
  failover: async ({ host }) => host.cutPower(),
  remove: ({ cluster }) => cluster.services.remove('db'),
  purge: ({ site }) => site.terminal.cluster.namespaces.remove('shop', { purge: true }),
  snapshot: async () => undefined,
  backup: async () => undefined,
}
