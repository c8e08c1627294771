/**
 * The chaos test: injects crashes, partitions and disk faults into a real cluster while clients use its key-value store, then
 * checks that the recorded operations (the history) are linearizable. A `Machine` is one manager's process and data directory,
 * and its tables are its replica of the cluster state.
 */
import { once } from 'node:events'
import { createWriteStream, type WriteStream } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { seededRandom } from '../../../lib/base/random.js'
import { type Cluster, connect } from '../../../lib/index.js'
import { checkHistory, formatHistory, type Operation } from '../../../lib/lab/sim/linearizability/index.js'
import { type Availability, availabilityOf, type Period } from './availability.js'
import { Disks, diskSkipReason } from './disk.js'
import { type FaultDeps, machinesCount, type Need } from './fault.js'
import { defaultFaults, type FaultName, faultNames, faults } from './faults/index.js'
import { type Machine, Machines } from './machines.js'
import { Managers } from './managers.js'
import { loopback, namespaceSkipReason, openNamespaces } from './network.js'
import { differences, type OwnTables } from './own-tables.js'
import { packetFilterSkipReason } from './packet-filter.js'
import { type Recovery, recoveredWithinMs, recoveryFailures, serviceAfter } from './recovery.js'
import { repeatFault } from './repeat-fault.js'
import { type ChaosReport, describeRecovery } from './report.js'
import { planRounds, type Round } from './schedule.js'
import { Client, type WorkloadDeps } from './workload.js'

export interface ChaosOptions {
  readonly seed: number
  /** The length of all fault periods and quiet periods. Startup, the final restart and the checks take extra time. */
  readonly durationMs: number
  /** Where the history is written, a line of JSON per operation, as it is recorded. */
  readonly historyFile: string
  /** Default 5. Among three, the leader and one follower form a quorum, which shortens reads. */
  readonly managers?: 3 | 5
  /** Kinds of fault to inject. Default: those of `defaultFaults` that this host supports. */
  readonly only?: readonly FaultName[]
  /** Receives one line per event. */
  readonly print?: (message: string) => void
}

const clientsPerMachine = 2
const keysAtOnce = 4
/** Clients switch keys at this interval, which keeps each key's history short enough to check. */
const keysForMs = 30_000
/** How long the managers may take to form a cluster, and to reach the same log entry at the end. */
const settleMs = 60_000
/** Small, so that a manager that was away for some seconds needs a snapshot. */
const log = { snapshotEveryEntries: 100, trailingEntries: 20 }

/** For each prerequisite of a fault, the reason why this machine lacks it, if any. */
export function missingPrerequisites(): Readonly<Record<Need, string | undefined>> {
  const network = namespaceSkipReason()
  return { network, 'packet filter': network ?? packetFilterSkipReason(), disk: diskSkipReason() }
}

/**
 * Runs manager processes, each with two clients. Periods with all faults at once alternate with quiet periods, in which the
 * cluster must recover. Then compares the managers' tables and checks the history. The seed fixes the faults but not process and
 * disk timing, so runs with the same seed are only similar.
 */
export async function runChaos(options: ChaosOptions): Promise<ChaosReport> {
  const {
    seed,
    durationMs,
    historyFile,
    managers = machinesCount,
    only = defaultFaults[managers],
    print = () => undefined,
  } = options
  const reasons = missingPrerequisites()
  const skipped = only.flatMap((fault) => {
    const { needs } = faults[fault]
    const reason = needs && reasons[needs]
    return reason === undefined ? [] : [{ fault, why: reason }]
  })
  for (const { fault, why } of skipped) print(`no ${fault}: ${why}`)
  const enabledFaults = only.filter((name) => skipped.every(({ fault }) => fault !== name))
  const file = createWriteStream(historyFile)
  await once(file, 'open')
  const machines = await Machines.open(
    managers,
    async () => (reasons.network === undefined ? await openNamespaces(managers) : loopback),
    {
      // With `auto`, absent managers can leave one voter, and no quorum survives the loss of its disk.
      peer: { timing: { tickMs: 50, electionTicks: 10 }, managers: only.includes('exchange') ? managers : 'auto' },
      log,
      openDisks: reasons.disk === undefined ? (root) => Disks.open(root) : undefined,
    },
  )
  const clients: (Cluster & AsyncDisposable)[] = []
  try {
    const invite = await bootstrapCluster(machines, print)
    for (const { ready } of machines.all) {
      for (let at = 0; at < clientsPerMachine; at++) clients.push(await connect(invite.replace(/@.*$/, `@${ready?.address}`)))
    }
    const run = new Run({ machines, clusters: clients, invite, file, seed, print })
    const availability = await run.play(enabledFaults, planRounds(durationMs))
    const { history } = run
    print(`judging ${history.length} operations`)
    return {
      seed,
      verdict: checkHistory(history),
      availability,
      recoveries: run.recoveries,
      crashes: machines.crashes,
      differences: run.differences,
      faults: run.counts,
      skipped,
      snapshots: machines.restored,
      operations: countOperations(history),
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
  readonly print: (message: string) => void
}

/** One chaos run on a cluster that has already been bootstrapped. */
class Run {
  readonly history: Operation[] = []
  readonly counts: Partial<Record<FaultName, number>> = {}
  readonly recoveries: Recovery[] = []
  differences: readonly string[] | null = null
  readonly #parts: RunParts
  readonly #clients: readonly Client[]
  readonly #managers: Managers
  #startedMs = performance.now()

  constructor(parts: RunParts) {
    this.#parts = parts
    this.#managers = new Managers({
      machines: parts.machines,
      invite: parts.invite,
      clientOf: ({ number }) => parts.clusters[number * clientsPerMachine] as Cluster,
      print: (message) => this.#print(message),
    })
    this.#clients = parts.clusters.map((cluster, at) => {
      const deps: WorkloadDeps = {
        random: seededRandom(parts.seed * 1_000 + at),
        nowUs: () => Math.round(this.#elapsedMs() * 1_000),
        keys: () => this.#keys(Math.floor(this.#elapsedMs() / keysForMs)),
        record: (operation) => {
          this.history.push(operation)
          parts.file.write(formatHistory([operation]))
        },
      }
      return new Client(`c${at + 1}`, cluster, deps)
    })
  }

  /** Plays the rounds and the final restart, then collects what the checks need. */
  async play(kinds: readonly FaultName[], rounds: readonly Round[]): Promise<Availability> {
    const problems = await this.#managers.untilAllVote(settleMs)
    if (problems.length > 0) throw new Error(`the managers did not form a cluster: ${problems.join('; ')}`)
    this.#startedMs = performance.now()
    const ending = new AbortController()
    const working = this.#clients.map((client) => client.work(ending.signal))
    let availability: Availability
    try {
      availability = await this.#playRounds(kinds, rounds)
      if (this.#hasRecovered) await this.#restartAll()
    } finally {
      ending.abort()
      await Promise.all([...working, this.#managers.stop()])
    }
    // What was acknowledged long ago must still be there.
    for (let period = Math.floor(this.#elapsedMs() / keysForMs); period >= 0; period--) {
      await Promise.all(this.#keys(period).map(async (key, at) => await this.#clients[at]?.get(key)))
    }
    if (this.#hasRecovered) this.differences = await this.#compareTables()
    return availability
  }

  get #hasRecovered(): boolean {
    return this.recoveries.flatMap(recoveryFailures).length === 0
  }

  /** Stops at the first failed recovery, because more faults would only hide its cause. */
  async #playRounds(kinds: readonly FaultName[], rounds: readonly Round[]): Promise<Availability> {
    const faultPeriods: Period[] = []
    for (const [round, { faultsMs, quietMs }] of rounds.entries()) {
      const name = `fault period ${round + 1}`
      const fromMs = this.#elapsedMs()
      this.#print(name)
      await Promise.all([this.#injectFaults(kinds, round, AbortSignal.timeout(Math.ceil(faultsMs))), sleep(faultsMs)])
      faultPeriods.push({ fromMs, toMs: this.#elapsedMs() })
      this.#print('quiet period: every fault is healed')
      await Promise.all([this.#recover(name), sleep(quietMs)])
      if (!this.#hasRecovered) break
    }
    return availabilityOf(this.history, faultPeriods, this.#elapsedMs())
  }

  /** Injects all kinds concurrently until the signal aborts. Resolves when they are healed. */
  async #injectFaults(kinds: readonly FaultName[], round: number, signal: AbortSignal): Promise<void> {
    const deps: FaultDeps = {
      machines: this.#parts.machines,
      leader: () => this.#managers.leader(),
      replace: (machine) => this.#managers.replace(machine),
      print: (message) => this.#print(message),
    }
    const repeating = kinds.map(async (name) => {
      // One random stream for each kind and round, so that the timing of one does not change the plans of another.
      const random = seededRandom(this.#parts.seed * 1_000 + 500 + round * faultNames.length + faultNames.indexOf(name))
      const count = await repeatFault(faults[name], random, deps, signal)
      this.counts[name] = (this.counts[name] ?? 0) + count
    })
    // If one kind fails, the others still need the machines until they have healed their faults.
    await Promise.allSettled(repeating)
    await Promise.all(repeating)
  }

  async #restartAll(): Promise<void> {
    const { machines } = this.#parts
    await Promise.all(machines.all.map((machine) => machines.kill(machine)))
    await this.#recover('the restart of all managers')
  }

  /** Starts the machines that are off, and records how long the cluster takes to recover. */
  async #recover(after: string): Promise<void> {
    const { machines } = this.#parts
    const healedAtMs = this.#elapsedMs()
    const recorded = this.history.length
    const sinceMs = (): number => this.#elapsedMs() - healedAtMs
    const clients = this.#clients.map(({ name }) => name)
    const service = () => serviceAfter(this.history.slice(recorded), clients, healedAtMs)
    for (const machine of machines.all) void machines.start(machine)
    const unfinished = await this.#managers.untilAllVote(recoveredWithinMs)
    const votersMs = unfinished.length === 0 ? sinceMs() : null
    while (Object.values(service().servedMs).includes(null) && sinceMs() <= recoveredWithinMs) await sleep(100)
    const recovery = { after, healedAtMs, ...service(), votersMs, unfinished }
    this.recoveries.push(recovery)
    this.#print(describeRecovery(recovery))
  }

  /** Waits until all managers have applied the same entries. Any difference between their tables is then a bug. */
  async #compareTables(): Promise<readonly string[]> {
    const { machines } = this.#parts
    const endMs = performance.now() + settleMs
    for (;;) {
      const reported = await Promise.all(machines.all.map(async (each) => [each.name, await machines.tables(each)] as const))
      const tables = new Map(reported.flatMap(([name, own]): [string, OwnTables][] => (own === undefined ? [] : [[name, own]])))
      const indexes = [...tables.values()].map(({ appliedIndex }) => appliedIndex)
      if (tables.size === this.#parts.machines.all.length && new Set(indexes).size === 1) return differences(tables)
      if (performance.now() > endMs) return [`the managers did not come to the same entry: ${indexes.join(', ')}`]
      await sleep(100)
    }
  }

  #keys(period: number): readonly string[] {
    return Array.from({ length: keysAtOnce }, (_, at) => `k${at + 1}.${period}`)
  }

  #elapsedMs(): number {
    return performance.now() - this.#startedMs
  }

  #print(message: string): void {
    this.#parts.print(`${(this.#elapsedMs() / 1000).toFixed(1)} s  ${message}`)
  }
}

/** Bootstraps the cluster on the first machine, and joins the others as managers. Resolves to the join string. */
async function bootstrapCluster(machines: Machines, print: (message: string) => void): Promise<string> {
  const [first, ...others] = machines.all as [Machine, ...Machine[]]
  const { invite } = await machines.startFirst(first)
  if (invite === undefined) throw new Error(`${first.name} gave no join string`)
  await Promise.all(others.map((machine) => machines.startFirst(machine, invite)))
  print(
    `${machines.all.length} managers are up: ${machines.all.map(({ name, ready }) => `${name} ${ready?.address}`).join(', ')}`,
  )
  return invite
}

function countOperations(history: readonly Operation[]): ChaosReport['operations'] {
  const count = (test: (operation: Operation) => boolean): number => history.filter(test).length
  return {
    acknowledged: count(({ ok }) => ok === true),
    mismatched: count(({ ok, refused }) => ok === false && refused === undefined),
    refused: count(({ refused }) => refused !== undefined),
    unknown: count(({ ok }) => ok === null),
  }
}
