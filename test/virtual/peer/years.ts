/**
 * Simulates three years of a cluster with three managers and two workers: certificate renewals, root CA rotations, wrong clocks
 * and long outages. After each event, every node must still have its identity, labels and volume. `calendar.aheadMs` moves the
 * date without firing timers, and `pass(ms)` advances virtual time. A `FileHost` is a fake Docker host with real files.
 */
import type { Test } from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import { randomBelow, seededRandom } from '../../../lib/base/random.js'
import type { Peer } from '../../../lib/index.js'
import { createPeerOver } from '../../../lib/peer/peer.js'
import { Calendar, dayMs } from '../calendar.js'
import { FileHost } from '../file-hosts.js'
import { eventually, freshDir, pass } from '../support.js'

/** A node notices within a minute that its certificate is due for renewal. */
const checkIntervalMs = 65_000

class Machine {
  readonly name: string
  readonly files: FileHost
  readonly skew = { ms: 0 }
  peer!: Peer
  readonly #dir: string
  readonly #calendar: Calendar

  constructor(t: Test, name: string, calendar: Calendar) {
    this.name = name
    this.files = new FileHost(t)
    this.#dir = freshDir(t)
    this.#calendar = calendar
  }

  async start(join?: string): Promise<void> {
    const options = { name: this.name, dir: this.#dir, drivers: [this.files.driver()], logger: silentLogger }
    this.peer = await createPeerOver(this.#calendar.network(this.skew), { ...options, ...(join !== undefined && { join }) })
  }
}

export async function simulateThreeYears(t: Test, seed: number): Promise<void> {
  const random = seededRandom(seed)
  const calendar = new Calendar()
  const machines = (...names: string[]) => names.map((name) => new Machine(t, name, calendar))
  const [managers, workers] = [machines('m1', 'm2', 'm3'), machines('w1', 'w2')]
  const all = [...managers, ...workers]
  const first = managers[0] as Machine
  const oneOf = (some: readonly Machine[]) => some[randomBelow(random, some.length)] as Machine
  t.teardown(() => Promise.all(all.map(({ peer }) => peer?.stop())))

  await first.start()
  const managerJoin = await first.peer.invite('manager')
  await Promise.all(managers.slice(1).map((each) => each.start(managerJoin)))
  let join = await first.peer.invite('worker')
  await Promise.all(workers.map((each) => each.start(join)))
  for (const { name, files } of all) {
    await first.peer.nodes.label(name, { rack: name })
    const mounts = [{ type: 'volume', source: `data-${name}`, target: '/data' }] as const
    const task = { image: `registry.test/db@sha256:${'0'.repeat(64)}`, command: ['serve'], mounts }
    await first.peer.services.create({ name: `db-${name}`, task, placement: { constraints: [`node.labels.rack==${name}`] } })
    files.write(`data-${name}/rows`, name)
  }
  const ids = all.map(({ peer }) => peer.id)

  const settle = async (what: string): Promise<void> => {
    await eventually(`${what}: every node is ready, has 80 days left and runs its task`, async () => {
      const [{ items: nodes }, { items: tasks }] = await Promise.all([first.peer.nodes.list(), first.peer.tasks.list()])
      const running = tasks.filter(({ observed, desired }) => observed === 'running' && desired === 'running')
      const isFresh = (ends: Date | undefined) => ends !== undefined && ends.getTime() - calendar.nowMs > 80 * dayMs
      const isWell = nodes.every(({ state, load }) => state === 'ready' && isFresh(load?.certificateEnds))
      return isWell && running.length === all.length && first.peer.status().quorum.voters === 3
    })
    const [{ items: nodes }, { items: volumes }] = await Promise.all([first.peer.nodes.list(), first.peer.volumes.list()])
    const found = all.map(({ name, files }) => {
      const { id, role, labels } = nodes.find((node) => node.name === name) ?? {}
      const bound = volumes.find((volume) => volume.name === `data-${name}`)?.node
      return [id, role, labels?.rack, bound, files.read(`data-${name}/rows`)]
    })
    const expected = all.map(({ name }, at) => [ids[at], at < 3 ? 'manager' : 'worker', name, ids[at], name])
    t.strictSame([nodes.length, found], [all.length, expected], `day ${Math.floor(calendar.aheadMs / dayMs)}: ${what}`)
  }
  /** Advances the date by at most 70 days at a time, so that running nodes renew their certificates before they expire. */
  const advanceDays = async (days: number): Promise<void> => {
    for (let left = days; left > 0; left -= 70) {
      calendar.aheadMs += Math.min(left, 70) * dayMs
      await pass(checkIntervalMs)
    }
  }
  const rotate = async (): Promise<void> => {
    await first.peer.ca.rotate()
    await eventually('the old root is retired', async () => (await first.peer.ca.show()).roots[1]?.state === 'retired')
    join = await first.peer.invite('worker')
  }
  const pauseOne = async (machine: Machine, days: number, meanwhile?: () => Promise<void>): Promise<void> => {
    await machine.peer.stop()
    await meanwhile?.()
    await advanceDays(days)
    // Certificates last 90 days. A worker whose certificate has expired needs a join string to return.
    await machine.start(days > 80 && workers.includes(machine) ? join : undefined)
    await pass(checkIntervalMs)
  }
  const longDays = () => 91 + randomBelow(random, 93)
  const events = {
    'a worker is off for 80 days': () => pauseOne(oneOf(workers), 80),
    'a worker is off for months': () => pauseOne(oneOf(workers), longDays()),
    'a worker misses a rotation': () => pauseOne(oneOf(workers), 183, rotate),
    'a manager is off for months': () => pauseOne(oneOf(managers), longDays()),
    'all are off for months': async () => {
      await Promise.all(all.map(({ peer }) => peer.stop()))
      calendar.aheadMs += longDays() * dayMs
      await Promise.all([...workers.map((each) => each.start(join)), ...managers.map((each) => each.start())])
    },
    'a clock is wrong for a minute': async () => {
      const { skew } = oneOf(all)
      skew.ms = (random() < 0.5 ? -1 : 1) * (1 + randomBelow(random, 20 * 24)) * 3_600_000
      await pass(checkIntervalMs)
      skew.ms = 0
      await pass(checkIntervalMs)
    },
    'all run': () => advanceDays(10 + randomBelow(random, 130)),
  }

  await settle('the start')
  while (calendar.aheadMs < 3 * 365 * dayMs) {
    // Each round runs every event, in a new random order.
    const round = Object.entries(events).map((event) => ({ event, position: random() }))
    for (const { event } of round.sort((a, b) => a.position - b.position)) {
      if (calendar.aheadMs >= 3 * 365 * dayMs) break
      await event[1]()
      await settle(event[0])
    }
  }
}
