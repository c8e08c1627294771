/**
 * Checks what happens to a task's data, on three simulated hosts. Each case writes a marker file (the "token" in messages) into
 * one kind of storage, and performs one operation. The outcome is the data's "fate": kept, moved, waits, named (left behind and
 * reported), retired (kept for a limited time) or erased. A binding records which node has the data.
 *
 * The invariants:
 * 1. Every mount appears once in the list of storage locations (`inventory.test.ts`, and on a real engine).
 * 2. The marker is visible, or its task waits, or a report names it. The printed command recovers it.
 * 3. The planned fate and the actual fate agree.
 * 4. A snapshot or a backup contains the marker, or names its location.
 * 5. A binding that does not tie its task to the node delays no failover.
 * 6. Retired volumes are listed with their size and expiry, and a purge leaves no marker in a volume.
 * 7. All managers compute the same tables. `protocol/store/replay` checks that for the logs of earlier releases.
 * 8. A drain needs `force` exactly if it strands the task, or leaves the marker behind. A warning is no excuse.
 */

import assert from 'node:assert/strict'
import { isSkeinError } from '../../../lib/base/errors.js'
import { hashText } from '../../../lib/base/hash.js'
import { seededRandom } from '../../../lib/base/random.js'
import { omissionsOf } from '../../../lib/features/backup/leader/left-out.js'
import { isSaved, savedBindings } from '../../../lib/features/backup/leader/plan.js'
import { type DataOperation, dataOperations, type Fate, fateOf, placeKinds } from '../../../lib/model/data/fates.js'
import type { PlaceKind } from '../../../lib/model/data/storage-locations.js'
import { sourceOf } from '../../../lib/model/data/volume.js'
import { whyClusterUnsettled } from '../drill/simulated/check-rest.js'
import { bootstrapCluster, clusterKeys } from '../drill/simulated/founding.js'
import type { Host } from '../drill/simulated/host.js'
import { withCollectableSignals } from '../drill/simulated/signals.js'
import { examples, specOf } from './kinds.js'
import { operations, type Scene } from './operations.js'
import { DataSite, markerFile } from './site.js'

/** `election`: the leader is killed after the operation. */
export const variants = ['plain', 'election', 'compose'] as const

export interface Case {
  readonly kind: PlaceKind
  readonly operation: DataOperation
  readonly variant: (typeof variants)[number]
}

export const allCases: readonly Case[] = placeKinds
  .filter((kind) => examples[kind].unsimulated === undefined)
  .flatMap((kind) => dataOperations.flatMap((operation) => variants.map((variant) => ({ kind, operation, variant }))))
  // Compose mode is the only difference between `anonymous` and `compose-anonymous`, so they need no such variant.
  .filter(({ kind, variant }) => variant !== 'compose' || !kind.endsWith('anonymous'))
  // A volume is treated as a database only if its service has a single replica, and no scale-down removes that slot.
  .filter(({ kind, operation }) => kind !== 'database' || operation !== 'scale-down')

export function nameOf({ kind, operation, variant }: Case): string {
  return `${kind} ${operation} ${variant}`
}

/** From a host's death until a task without data runs elsewhere. */
const failoverMs = 20_000

/** Rejects with the simulation's log if an invariant is violated. Only one case at a time may run in a process. */
export async function check(testCase: Case): Promise<void> {
  await runScenario(testCase, (scene) => runCheck(testCase, scene))
}

/**
 * Starts a cluster that suits the case, writes the marker, and calls `action`. It does not perform the case's operation itself.
 * Resolves with true if some volume or path still contains the marker afterwards.
 */
export async function runScenario(testCase: Case, action: (scene: Scene) => Promise<void>): Promise<boolean> {
  const hasFault = testCase.variant === 'election' || ['failover', 'reboot'].includes(testCase.operation)
  // The seed comes from the case's name. Engine operations take a quarter of their usual time, and Raft ticks faster in cases
  // with a fault.
  const site = new DataSite(hashText(nameOf(testCase)), { engines: 0.25, tickMs: hasFault ? 333 : 1_500 })
  for (const keys of await clusterKeys(1)) bootstrapCluster(site, keys, seededRandom(1))
  try {
    await withCollectableSignals(() => site.time.run(setUp(site, testCase).then(action)))
    assert.deepEqual(site.errors, [])
    return site.holders().length > 0
  } catch (cause) {
    throw new Error(`${(cause as Error).message}\n${site.story.join('\n')}`, { cause })
  }
}

async function setUp(site: DataSite, { kind, operation, variant }: Case): Promise<Scene> {
  const admin = site.terminal.cluster
  for (const host of site.hosts) host.startPeer()
  await site.within(60_000, () => whyClusterUnsettled(site) === undefined)
  const owner = site.host('h1')
  // The election must be the only fault, so the leader that is killed must not be the marker's host.
  if (variant === 'election' && site.leader === owner) {
    const allow = await owner.stopPeer('keep-tasks')
    await site.within(10_000, () => site.leader !== undefined)
    allow()
    await site.within(60_000, () => whyClusterUnsettled(site) === undefined)
  }
  if (operation === 'purge') await admin.namespaces.create({ name: 'shop', allow: ['host-paths'] })
  const cluster = operation === 'purge' ? admin.namespace('shop') : admin
  const replicas = operation === 'scale-down' ? 2 : 1
  for (const name of ['h2', 'h3']) await admin.nodes.pause(name)
  await cluster.services.create(
    { ...specOf(kind, variant === 'compose' ? { isCompose: true } : {}), mode: { replicas } },
    { wait: true },
  )
  for (const name of ['h2', 'h3']) await admin.nodes.activate(name)
  const { host, container } = site.running().find((each) => each.container.slot === replicas) ?? assert.fail('no task runs')
  site.write(host, container, kind === 'database' ? [markerFile, 'PG_VERSION'] : [markerFile])
  await site.sleep(6_000)
  return { site, cluster: cluster as Scene['cluster'], host, container }
}

async function runCheck(testCase: Case, scene: Scene): Promise<void> {
  const { kind, operation, variant } = testCase
  const { site, cluster, host, container } = scene
  const plan = await cluster.volumes.plan(operation, { services: ['db'] })
  const planned = plan.find(({ slot }) => slot === container.slot)?.fate ?? 'kept'
  assert.equal(planned, fateOf({ kind }, operation), 'invariant 3: the plan follows the table')
  if (operation === 'snapshot' || operation === 'backup') return await checkCopy(scene, operation, planned)
  const startMs = site.time.nowMs
  const result = await operations[operation](scene).catch((error: unknown) => {
    if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.reason === 'data-would-be-hidden') return error
    throw error
  })
  if (variant === 'election' && site.hosts.every(({ peer }) => peer !== undefined)) {
    const allow = site.leader?.killPeer()
    site.time.clock.after(2_000, () => allow?.())
  }
  const isReplaced = () => site.running().some((each) => each.container !== container)
  const hasFailedOver = await site.within(failoverMs, isReplaced)
  if (operation === 'failover' && planned !== 'waits')
    assert(hasFailedOver, `invariant 5: no task runs ${site.time.nowMs - startMs} ms after the host's death`)
  await site.sleep(10_000)
  const isIdle = site.running().length === 0 && !['remove', 'purge'].includes(operation)
  const isWaiting = result instanceof Error || (isIdle && site.holders().length > 0)
  const seenOn = site.seenOn()
  // A drain, reboot or failover has returned the function that brings the host back.
  if (typeof result === 'function') await result()
  await site.within(60_000, () => whyClusterUnsettled(site) === undefined)
  await site.sleep(10_000)
  const actual = isWaiting ? 'waits' : await actualFate(scene, operation, seenOn)
  site.record(`planned ${planned}, actual ${actual}`)
  assert(agree(testCase, planned, actual), `invariant 3: planned ${planned}, but the token is ${actual}`)
  // A process's folder and an anonymous volume are new after each restart or update too.
  const isHarmed =
    actual === 'waits' || (actual === 'named' && kind !== 'process') || (actual === 'retired' && kind !== 'anonymous')
  if (operation === 'drain' || operation === 'move')
    assert(
      site.wasForced === isHarmed,
      `invariant 8: the token is ${actual}, and the drain was${site.wasForced ? '' : ' not'} refused`,
    )
  if (isWaiting) assert(await site.within(30_000, () => site.seenOn() === host), 'invariant 2: the wait ends with the data')
  else if (actual === 'named' || actual === 'retired') await recover(scene, testCase)
  await site.sleep(2_000)
  const tables = site.hosts.map(({ peer }) => {
    const view = peer?.manager.store.view()
    return JSON.stringify(
      [...(view?.volumes() ?? []), ...(view?.automaticVolumes() ?? []), ...(view?.dataCopies() ?? [])],
      sorted,
    )
  })
  assert.equal(new Set(tables).size, 1, 'invariant 7')
}

async function actualFate({ site, cluster, host }: Scene, operation: DataOperation, seenOn: Host | undefined): Promise<Fate> {
  if (seenOn !== undefined) return seenOn === host ? 'kept' : 'moved'
  if (site.holders().length === 0) return 'erased'
  const retired = operation === 'purge' ? [] : (await cluster.volumes.copies({ retired: true })).items
  for (const { sizeBytes } of retired) assert(sizeBytes > 0, 'invariant 6: a retired volume is measured')
  if (retired.some(({ expiresAt }) => expiresAt !== undefined)) return 'retired'
  return retired.length === 0 && ['remove', 'scale-down', 'purge'].includes(operation) ? 'kept' : 'named'
}

function agree({ kind, operation }: Case, planned: Fate, actual: Fate): boolean {
  // With start-first, the new task may be placed on any node. Here it gets the same one, so it still sees the data.
  const mayStay = (kind === 'host' || kind === 'per-node') && operation === 'start-first'
  return actual === planned || (mayStay && planned === 'named' && actual === 'kept')
}

/** An event must name the marker's location. If it prints a command, that command must restore the marker. */
async function recover({ site, cluster, host }: Scene, { kind, variant }: Case): Promise<void> {
  const details: string[] = []
  for await (const { action, detail } of cluster.events()) if (action === 'unbound' || action === 'retired') details.push(detail)
  const [, command] = details.flatMap((detail) => /`skein (volume restore [^`]*)`/.exec(detail) ?? [])
  if (command === undefined) {
    assert(
      details.some((detail) => / stays (on|in) /.test(detail)),
      'invariant 2: no event names the data',
    )
    return assert(
      site.holders().some((each) => each.host === host),
      'invariant 2: the named data is on its host',
    )
  }
  const isThere = await cluster.services.get('db').then(Boolean, () => false)
  const spec = specOf(kind, variant === 'compose' ? { isCompose: true } : {})
  // The command names the slot's volume, so the service must have that slot and mount it.
  const slot = Number(/\.(\d+) /.exec(command)?.[1] ?? 1)
  const restored = { ...spec, mode: { replicas: slot } }
  if (isThere && slot > 1) await cluster.services.scale('db', slot, { wait: true })
  const { isDone } = await site.terminal.run(command)
  if (!isThere) await cluster.services.create(restored, { wait: true })
  assert(isDone && (await site.within(30_000, () => site.seenOn())), `invariant 2: ${command} does not bring the token back`)
}

/** Invariant 4: the storage is either among what backups save, or among the omissions that they report, as planned. */
async function checkCopy({ site, cluster, host, container }: Scene, operation: DataOperation, planned: Fate): Promise<void> {
  const view = site.leader?.peer?.manager.store.view() ?? assert.fail('no leader')
  const binding = savedBindings(view).find((name) => sourceOf(name) === container.source)
  const isNamed = omissionsOf(view).some(({ mount }) => mount === '/data')
  // Scheduled snapshots leave out a database that backups hold.
  if (operation === 'snapshot' && binding !== undefined && view.volume(binding)?.automatic) return assert.equal(planned, 'named')
  assert.deepEqual([binding !== undefined, isNamed], [planned === 'kept', planned === 'named'], 'invariant 4')
  for (const { name, automatic } of view.automaticVolumes())
    assert.equal(isSaved(view, name), automatic?.hold === 'database', 'a backup pauses for no automatic binding but a database')
  if (operation === 'backup' || binding === undefined) return
  await cluster.volumes.copy(binding, { wait: true })
  assert(
    site.holders().some((each) => each.host !== host),
    'invariant 4: the snapshot holds the token',
  )
}

function sorted(_key: string, value: unknown): unknown {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
    ? Object.fromEntries(Object.entries(value).sort())
    : value
}
