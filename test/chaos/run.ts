import { once } from 'node:events'
import { createWriteStream, type WriteStream } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { seededRandom } from '../../lib/base/random.js'
import { type Cluster, connect } from '../../lib/index.js'
import { checkHistory, formatHistory, type HistoryVerdict, type Operation } from '../../lib/lab/sim/linearizability/index.js'
import { Disks, whyNoDisks } from './disk.js'
import { type FaultWorld, machinesCount, type Need, pause } from './fault.js'
import { type FaultName, faultNames, faults } from './faults/index.js'
import { type Machine, Machines } from './machines.js'
import { loopback, openNamespaces, whyNoNamespaces } from './network.js'
import { differences, type OwnTables } from './own-tables.js'
import { whyNoPacketFilter } from './packet-filter.js'
import { nextWriteAfter, type Standstill, standstills } from './standstill.js'
import { Client, type WorkloadWorld } from './workload.js'

export interface ChaosOptions {
  readonly seed: number
  /** How long faults are made, in milliseconds; starting, healing and judging come on top. */
  readonly troubleMs: number
  /** Where the history is written, a line of JSON per operation, as it is recorded. */
  readonly historyFile: string
  /** Kinds of fault to make. Default: all that can be made here. */
  readonly only?: readonly FaultName[]
  /** Receives one line per event. */
  readonly say?: (words: string) => void
}

export interface ChaosReport {
  readonly seed: number
  readonly verdict: HistoryVerdict
  /** After everything was healed, every client read and wrote again. */
  readonly recovered: boolean
  /** Machines whose process ended although nobody killed it. */
  readonly crashes: readonly string[]
  /** Differences between the managers' tables at the same applied index. */
  readonly differences: readonly string[]
  /** How often each kind of fault was made. */
  readonly faults: Readonly<Partial<Record<FaultName, number>>>
  /** Kinds that cannot be made here. */
  readonly skipped: readonly { readonly fault: FaultName; readonly why: string }[]
  /** How often a manager took over a leader's snapshot. */
  readonly snapshots: number
  /** Periods of over a second without an acknowledged write, longest first. */
  readonly standstills: readonly Standstill[]
  /** Milliseconds from the last start to the next acknowledged write, each time all managers were off at once; the last one without other faults. */
  readonly afterAllKilledMs: readonly (number | undefined)[]
  readonly operations: {
    readonly acknowledged: number
    readonly mismatched: number
    readonly refused: number
    readonly unknown: number
  }
  readonly history: readonly Operation[]
}

const clientsPerMachine = 2
const keysAtOnce = 4
/** Clients switch keys at this interval, which keeps each key's history short enough to check. */
const keysForMs = 30_000
/** Recovery counts as failed after this time. */
const recoveryMs = 60_000
const firstWithinMs = 8_000
/** Retry delay when a fault found no running machine. */
const againMs = 500
/** Small, so that a manager that was away for some seconds needs a snapshot. */
const log = { snapshotEveryEntries: 100, trailingEntries: 20 }

/** Whether the run passed. */
export function isGood(report: ChaosReport): boolean {
  const { verdict, recovered, crashes, differences } = report
  return verdict.outcome === 'linearizable' && recovered && crashes.length === 0 && differences.length === 0
}

/** For each prerequisite of a fault, the reason why this machine lacks it, if any. */
export function whyMissing(): Readonly<Record<Need, string | undefined>> {
  const network = whyNoNamespaces()
  return { network, 'packet filter': network ?? whyNoPacketFilter(), disk: whyNoDisks() }
}

/**
 * Runs five manager processes, each with two clients, under all faults at once. Then heals everything, checks that every client
 * is served, compares the managers' tables and checks the history. The seed fixes the faults but not process and disk timing, so
 * runs with the same seed are only similar.
 */
export async function runChaos(options: ChaosOptions): Promise<ChaosReport> {
  const { seed, troubleMs, historyFile, only = faultNames, say = () => undefined } = options
  const why = whyMissing()
  const skipped = only.flatMap((fault) => {
    const { needs } = faults[fault]
    const reason = needs && why[needs]
    return reason === undefined ? [] : [{ fault, why: reason }]
  })
  for (const { fault, why } of skipped) say(`no ${fault}: ${why}`)
  const made = only.filter((name) => skipped.every(({ fault }) => fault !== name))
  const file = createWriteStream(historyFile)
  await once(file, 'open')
  const machines = await Machines.open(
    machinesCount,
    async () => (why.network === undefined ? await openNamespaces(machinesCount) : loopback),
    {
      peer: { timing: { tickMs: 50, electionTicks: 10 } },
      log,
      openDisks: why.disk === undefined ? (root) => Disks.open(root) : undefined,
    },
  )
  const clients: (Cluster & AsyncDisposable)[] = []
  try {
    const invite = await found(machines, say)
    for (const { ready } of machines.all) {
      for (let at = 0; at < clientsPerMachine; at++) clients.push(await connect(invite.replace(/@.*$/, `@${ready?.address}`)))
    }
    await allVote(clients)
    const run = new Run({ machines, clusters: clients, invite, file, seed, say })
    const recovered = await run.play(made, troubleMs)
    const { history } = run
    say(`judging ${history.length} operations`)
    return {
      seed,
      verdict: checkHistory(history),
      recovered,
      crashes: machines.crashes,
      differences: run.differences,
      faults: run.counts,
      skipped,
      snapshots: machines.restored,
      standstills: standstills(history, 1_000),
      afterAllKilledMs: run.allStartedMs.map((atMs) => nextWriteAfter(history, atMs)),
      operations: tally(history),
      history,
    }
  } finally {
    await Promise.all(clients.map((client) => client[Symbol.asyncDispose]()))
    await machines.close()
    file.end()
    await once(file, 'close')
  }
}

interface RunParts {
  readonly machines: Machines
  /** Two clients per machine, in machine order. */
  readonly clusters: readonly Cluster[]
  readonly invite: string
  readonly file: WriteStream
  readonly seed: number
  readonly say: (words: string) => void
}

/** One chaos run on a cluster that is already founded. */
class Run {
  readonly history: Operation[] = []
  readonly counts: Partial<Record<FaultName, number>> = {}
  /** When the last of all machines was started after all were off. */
  readonly allStartedMs: number[] = []
  differences: readonly string[] = []
  readonly #parts: RunParts
  readonly #clients: readonly Client[]
  readonly #startedMs = performance.now()

  constructor(parts: RunParts) {
    this.#parts = parts
    this.#clients = parts.clusters.map((cluster, at) => {
      const world: WorkloadWorld = {
        random: seededRandom(parts.seed * 1_000 + at),
        nowUs: () => Math.round(this.#elapsedMs() * 1_000),
        keys: () => this.#keys(Math.floor(this.#elapsedMs() / keysForMs)),
        record: (operation) => {
          this.history.push(operation)
          parts.file.write(formatHistory([operation]))
        },
      }
      return new Client(`c${at + 1}`, cluster, world)
    })
  }

  /** Injects faults, then heals. Resolves to whether every client was served again. */
  async play(kinds: readonly FaultName[], troubleMs: number): Promise<boolean> {
    const ending = new AbortController()
    const working = this.#clients.map((client) => client.work(ending.signal))
    const peace = AbortSignal.timeout(troubleMs)
    await Promise.all(kinds.map((name) => this.#repeat(name, peace))).catch((error: unknown) => {
      ending.abort() // the clients would keep the process alive
      throw error
    })
    this.#say('peace')
    await this.#heal()
    const recovered = await this.#served()
    this.#say(recovered ? 'everybody is served again' : `not everybody is served ${recoveryMs} ms after everything was healed`)
    if (recovered) await this.#restartAll()
    ending.abort()
    await Promise.all(working)
    // What was acknowledged long ago must still be there.
    for (let period = Math.floor(this.#elapsedMs() / keysForMs); period >= 0; period--) {
      await Promise.all(this.#keys(period).map(async (key, at) => await this.#clients[at]?.get(key)))
    }
    this.differences = await this.#compareTables()
    return recovered
  }

  /** Repeats one kind of fault until the signal aborts, undoing each occurrence. */
  async #repeat(name: FaultName, signal: AbortSignal): Promise<void> {
    // Each kind has its own random stream, so that the kinds do not affect each other.
    const random = seededRandom(this.#parts.seed * 1_000 + 500 + faultNames.indexOf(name))
    const world: FaultWorld = {
      machines: this.#parts.machines,
      leader: () => this.#leader(),
      around: (machine) => this.#around(machine),
      say: (words) => this.#say(words),
      allStarted: () => this.allStartedMs.push(this.#elapsedMs()),
    }
    // The first of each comes early, so that a short run has all kinds.
    let restMs = firstWithinMs
    while (!signal.aborted) {
      const afterMs = 300 + random() * restMs
      const fault = faults[name].draw(random)
      await pause(afterMs, signal)
      if (signal.aborted) return
      const isMade = await fault.make(world, signal)
      if (isMade) this.counts[name] = (this.counts[name] ?? 0) + 1
      restMs = isMade ? faults[name].restMs : againMs
    }
  }

  /** The faults undo what they did; only a machine that ended by itself is still off. */
  async #heal(): Promise<void> {
    const { machines } = this.#parts
    for (const machine of machines.all) void machines.start(machine)
    await machines.network.cut?.([])
  }

  /** Whether every client completes a read and a write within `recoveryMs`. */
  async #served(): Promise<boolean> {
    const endMs = performance.now() + recoveryMs
    const served = await Promise.all(
      this.#clients.map(async (client) => {
        const [key = ''] = this.#keys(0)
        while (performance.now() < endMs) {
          if ((await client.put(key)) && (await client.get(key))) return true
          await sleep(100)
        }
        return false
      }),
    )
    return served.every((each) => each)
  }

  /** Restarts all machines at once, without other faults, and measures the time until the next write. */
  async #restartAll(): Promise<void> {
    const { machines } = this.#parts
    await Promise.all(machines.all.map((machine) => machines.kill(machine)))
    for (const machine of machines.all) void machines.start(machine)
    const startedMs = this.#elapsedMs()
    this.allStartedMs.push(startedMs)
    const endMs = performance.now() + recoveryMs
    while (nextWriteAfter(this.history, startedMs) === undefined && performance.now() < endMs) await sleep(50)
    this.#say(`all were killed and started again: the next write took ${nextWriteAfter(this.history, startedMs)?.toFixed(0)} ms`)
  }

  /** Waits until all managers have applied the same entries. Any difference between their tables is then a bug. */
  async #compareTables(): Promise<readonly string[]> {
    const { machines } = this.#parts
    const endMs = performance.now() + recoveryMs
    for (;;) {
      const told = await Promise.all(machines.all.map(async (each) => [each.name, await machines.tables(each)] as const))
      const tables = new Map(told.flatMap(([name, own]): [string, OwnTables][] => (own === undefined ? [] : [[name, own]])))
      const indexes = [...tables.values()].map(({ appliedIndex }) => appliedIndex)
      if (tables.size === machinesCount && new Set(indexes).size === 1) return differences(tables)
      if (performance.now() > endMs) return [`the managers did not come to the same entry: ${indexes.join(', ')}`]
      await sleep(100)
    }
  }

  #around(machine: Machine): { readonly cluster: Cluster; readonly joinString: string } {
    const { machines, clusters, invite } = this.#parts
    const others = machines.all.filter((other) => other !== machine)
    const running = others.find(({ state }) => state === 'on') ?? others[0]
    const cluster = clusters[(running?.number ?? 0) * clientsPerMachine] as Cluster
    return { cluster, joinString: invite.replace(/@.*$/, `@${others.map(({ ready }) => ready?.address).join(',')}`) }
  }

  async #leader(): Promise<Machine | undefined> {
    const { machines, clusters } = this.#parts
    const answers = await Promise.allSettled(clusters.map((cluster) => cluster.clusterStatus({ deadlineMs: 300 })))
    const known = answers.flatMap((answer) => (answer.status === 'fulfilled' && answer.value.leading ? [answer.value] : []))
    // A leader that was cut off may not know it yet: the highest term is right.
    const newest = known.sort((a, b) => b.term - a.term)[0]
    return machines.all.find(({ name }) => name === newest?.name)
  }

  #keys(period: number): readonly string[] {
    return Array.from({ length: keysAtOnce }, (_, at) => `k${at + 1}.${period}`)
  }

  #elapsedMs(): number {
    return performance.now() - this.#startedMs
  }

  #say(words: string): void {
    this.#parts.say(`${(this.#elapsedMs() / 1000).toFixed(1)} s  ${words}`)
  }
}
/** The first founds, the others join as managers; resolves to the join string. */
async function found(machines: Machines, say: (words: string) => void): Promise<string> {
  const [first, ...others] = machines.all as [Machine, ...Machine[]]
  const { invite } = await machines.startFirst(first)
  if (invite === undefined) throw new Error(`${first.name} gave no join string`)
  await Promise.all(others.map((machine) => machines.startFirst(machine, invite)))
  say(`${machines.all.length} managers are up: ${machines.all.map(({ name, ready }) => `${name} ${ready?.address}`).join(', ')}`)
  return invite
}

async function allVote(clusters: readonly Cluster[]): Promise<void> {
  const endMs = performance.now() + recoveryMs
  for (;;) {
    const answers = await Promise.all(clusters.map((cluster) => cluster.clusterStatus()))
    if (answers.every(({ quorum }) => quorum.voters === machinesCount)) return
    if (performance.now() > endMs) throw new Error(`not all of ${machinesCount} managers became voters`)
    await sleep(50)
  }
}

function tally(history: readonly Operation[]): ChaosReport['operations'] {
  const count = (test: (operation: Operation) => boolean): number => history.filter(test).length
  return {
    acknowledged: count(({ ok }) => ok === true),
    mismatched: count(({ ok, refused }) => ok === false && refused === undefined),
    refused: count(({ refused }) => refused !== undefined),
    unknown: count(({ ok }) => ok === null),
  }
}
