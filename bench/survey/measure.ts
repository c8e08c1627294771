/** Times one operation on all sides, in alternating rounds. */
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { type OperationName, operations } from './operations.js'
import { ask, type Side, type SideName } from './sides.js'
import { barsOf, type Cell, type Measured } from './tables.js'

export interface Plan {
  readonly rounds: number
  readonly roundMs: number
  readonly warmUpMs: number
  readonly inFlight: readonly number[]
  /** A directory for CPU profiles. */
  readonly profiles: string | undefined
}

/** Rows with a bar get this many times the usual warm-up and round, on all sides. */
const barFactor = { warmUp: 4, round: 2 }

/** A side that fails has no figures for this operation, and the others go on. */
export async function measure(all: readonly Side[], operation: OperationName, bytes: number, plan: Plan): Promise<Measured[]> {
  const { isDurable = true, isCold, otherSubscribers = 0, inFlight: choose = (chosen) => chosen } = operations[operation]
  const sides = all.filter(({ name }) => isDurable || name !== 'replicated')
  const [failures, calls] = [new Map<SideName, string>(), new Map<Side, number>()]
  const onEach = async (order: readonly Side[], action: (side: Side) => Promise<unknown>): Promise<void> => {
    for (const side of order)
      if (!failures.has(side.name)) await action(side).catch((error: Error) => failures.set(side.name, error.message))
  }
  const time = async (side: Side, inFlight: number, forMs: number) => {
    const sample = await ask(side.instances[0]!, 'time', { inFlight, forMs })
    calls.set(side, (calls.get(side) ?? 0) + sample.count)
    return sample
  }

  await onEach(sides, async ({ instances }) => {
    const name = randomUUID()
    await ask(instances[0]!, 'open', { operation, name, bytes })
    for (let at = 1; at <= otherSubscribers; at++) await ask(instances[at % instances.length]!, 'subscribe', name)
  })
  const rows: Measured[] = []
  for (const inFlight of new Set(choose(plan.inFlight))) {
    const cells = new Map<SideName, Cell>(sides.map((side) => [side.name, { rates: [], cpuUs: [] }]))
    const row = { operation, bytes, inFlight, cells, failures }
    const factor = barsOf(row).length > 0 ? barFactor : { warmUp: 1, round: 1 }
    if (!isCold) await onEach(sides, (side) => time(side, inFlight, factor.warmUp * plan.warmUpMs))
    const profiled = plan.profiles === undefined ? [] : new Set(sides.flatMap(({ processes }) => processes)).values().toArray()
    for (const each of profiled) await ask(each, 'startProfile')
    for (let round = 0; round < plan.rounds; round++)
      // A side leaves snapshots and garbage collections to the next one, so the order alternates.
      await onEach(round % 2 === 0 ? sides : sides.toReversed(), async (side) => {
        const beforeUs = await cpuUsOf(side)
        const { count, timeMs } = await time(side, inFlight, factor.round * plan.roundMs)
        cells.get(side.name)!.rates.push((1_000 * count) / timeMs)
        cells.get(side.name)!.cpuUs.push(((await cpuUsOf(side)) - beforeUs) / count)
      })
    for (const each of profiled) {
      const { name: owner, processes } = sides.find((side) => side.processes.includes(each))!
      const file = [operation, bytes, inFlight, owner, processes.indexOf(each)].join(' ').replaceAll(/\W+/g, '-')
      await ask(each, 'writeProfile', join(plan.profiles!, `${file}.cpuprofile`))
    }
    rows.push(row)
  }
  // A failed side is closed too, so that its worker and its data do not burden later rows.
  for (const { name: failed, instances } of sides)
    if (failures.has(failed)) await ask(instances[0]!, 'close').catch(() => undefined)
  await onEach(sides, async (side) => {
    await ask(side.instances[0]!, 'close')
    for (const instance of side.instances) await ask(instance, 'unsubscribe', calls.get(side) ?? 0)
    await side.check?.()
  })
  return rows
}

async function cpuUsOf({ processes }: Side): Promise<number> {
  return (await Promise.all(processes.map((each) => ask(each, 'cpuUs')))).reduce((sum, each) => sum + each)
}
