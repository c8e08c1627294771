/**
 * Checks the convergence guarantee ("rest") of the simulated drill, a seeded chaos test. After each step, the cluster and the
 * shop must converge. At the end, the Raft log must stop growing, all managers must have the same tables, and removing the stack
 * must leave nothing behind.
 */
import { isDeepStrictEqual } from 'node:util'
import { matchesWanted } from './check-truth.js'
import { isRunning } from './engine.js'
import type { Operator } from './operator.js'
import { servers } from './programs.js'
import type { Files } from './shop.js'
import type { DrillSimulation } from './simulation.js'
import type { Site } from './site.js'

const quietMs = 5_000

/** Returns undefined if all three peers have a session, vote and are ready. Otherwise describes what is missing. */
export function whyClusterUnsettled({ hosts, leader }: Site): string | undefined {
  const absent = hosts.find(({ peer }) => !peer?.isServing)
  if (absent !== undefined) return `the peer of ${absent.name} has no session`
  const manager = leader?.peer?.manager
  if (manager?.voters().length !== hosts.length) return 'not all managers vote'
  const unready = [...manager.store.view().nodes()].find(
    ({ state, description }) => state !== 'ready' || description?.driverStatus?.docker?.trouble !== undefined,
  )
  return unready && `node ${unready.name} is not ready`
}

/**
 * Describes how the running containers differ from `wanted`. After a failed command, `wanted` is undefined, and each service only
 * needs one healthy container.
 */
export function whyShopUnsettled(sim: DrillSimulation, wanted: Files | undefined): string | undefined {
  for (const role of servers) {
    const all = sim.containers().filter((each) => each.program.role === role && isRunning(each))
    const fit = all.filter((each) => each.state === 'healthy' && (wanted === undefined || matchesWanted(each, wanted[role])))
    const isRight = wanted === undefined ? fit.length > 0 : fit.length === all.length && fit.length === wanted[role].replicas
    if (!isRight)
      return `${role} runs as [${all.map(({ program, state }) => `${program.name} ${program.version} ${state}`).join(', ')}]`
  }
  return undefined
}

export async function checkEnd(sim: DrillSimulation, operator: Operator): Promise<void> {
  const { checker, hosts, time } = sim
  const stores = () => hosts.flatMap(({ peer }) => peer?.manager.store ?? [])
  const reports = (): number => checker.completed.filter(({ role }) => role === 'report').length
  const reportsBefore = reports()
  await operator.until(() => (reports() > reportsBefore ? undefined : 'the scheduled job has not run again'))
  const recorded = (await operator.terminal.cluster.services.get('shop_report')).job?.runs ?? []
  if (recorded.filter(({ state }) => state === 'succeeded').length > reports())
    checker.breaks('truth', 'more runs of the job are recorded as successful than have worked')
  let last = { version: 0, atMs: 0 }
  await operator.until(() => {
    const version = Math.max(...stores().map((store) => store.view().version))
    if (version !== last.version) last = { version, atMs: time.nowMs }
    return time.nowMs - last.atMs < quietMs ? 'the log still grows' : undefined
  })
  const tables = stores().map((store) => new Map([...store.rows()].map(({ kind, key, record }) => [`${kind} ${key}`, record])))
  for (const key of new Set(tables.flatMap((rows) => [...rows.keys()]))) {
    const [first, ...others] = tables.map((rows) => rows.get(key))
    if (!others.every((other) => isDeepStrictEqual(other, first) || isDeepStrictEqual(plain(other), plain(first))))
      checker.breaks('rest', `the managers differ in the row ${key}: ${JSON.stringify([first, ...others].map(plain))}`)
  }
  // No alert may remain.
  await operator.awaitEmptyList('at the end')
  // Stop checking availability, because the stack is about to be removed.
  checker.service.close()
  if (!(await operator.terminal.run('stack rm shop')).isDone) checker.breaks('rest', 'the stack could not be removed')
  if (sim.containers().some(isRunning)) checker.breaks('truth', 'the stack was removed, but a container still runs')
  await operator.until(() => {
    if (sim.containers().length > 0) return 'a container is left'
    return stores().some((store) => [...store.view().tasks(), ...store.view().services()].length > 0)
      ? 'a row is left'
      : undefined
  })
}

/**
 * Normalises a record for comparison. One loaded from a snapshot may differ in Buffer versus Uint8Array, and in keys whose value
 * is undefined.
 */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('hex')
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).flatMap(([key, each]) => (each === undefined ? [] : [[key, plain(each)]])))
}
