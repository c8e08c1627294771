/**
 * The black-box checker of the drill, the fault-injection test that runs an example shop on three real hosts. It keeps clients
 * running, polls the Docker engines and the database, and imports nothing of skein. A violated guarantee throws `BrokenPromise`,
 * unless `journal.excuse` finds a rule that tolerates it.
 *
 * Each client sends one kind of request (its errand) to one host (its door). A gap is a time in which its requests fail.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Host } from '../site/host.js'
import type { HostName } from '../steps.js'
import { BrokenPromise, secondsOf, type Transcript, timeOf } from '../transcript.js'
import { AlertReader } from './alerts.js'
import { errands, roleOf } from './anomalies.js'
import { Client, type Door } from './clients.js'
import { findOverdue, type IssuedCommand } from './commands.js'
import { nameOf, runningOn } from './containers.js'
import { DataChecker } from './data.js'
import { Journal } from './journal.js'
import { saturationMeter } from './machine-load.js'
import { explains } from './problems.js'
import { type Failure, needsOf, RequestChecker } from './requests.js'

const checkIntervalMs = 1_000
/** skein must name the cause of an outage that lasts longer than this. */
const alertWithinMs = 10_000
/** How long a task's connections may drain; see docs/guides/connection-draining.md. */
const drainMs = 30_000

export class DrillChecker {
  readonly journal = new Journal(() => performance.now())
  readonly requests = new RequestChecker(this.journal)
  readonly alerts = new AlertReader()
  readonly openCommands = new Set<IssuedCommand>()
  readonly data: DataChecker
  /** Since when the clients keep their WebSockets open. Undefined while they replace them. */
  holdsSocketsSinceMs: number | undefined
  readonly #hosts: readonly Host[]
  readonly #transcript: Transcript
  readonly #clients: readonly Client[]
  readonly #closing = new AbortController()

  constructor(hosts: readonly Host[], transcript: Transcript) {
    this.#hosts = hosts
    this.#transcript = transcript
    this.data = new DataChecker(hosts)
    const witness = {
      ledgers: this.data.ledgers,
      holdsSockets: () => this.holdsSocketsSinceMs !== undefined,
      lostSocket: ({ name }: Door) => this.#checkLostSocket(name),
      failed: (failure: Failure) => this.requests.failed(failure),
      recovered: (last: Failure) => this.#recordGap(last),
    }
    this.#clients = hosts.flatMap((host) => errands.map((errand) => new Client(host, errand, witness)))
  }

  /** Resolves after `close`, and rejects as soon as a guarantee is violated. */
  async watch(): Promise<void> {
    const { signal } = this.#closing
    await Promise.all([...this.#clients.map((client) => client.run(signal)), this.#watchEngines(), this.#watchAlerting()])
  }

  close(): void {
    this.#closing.abort()
  }

  get counts(): { readonly requests: number; readonly failed: number; readonly orders: number } {
    const successes = this.#clients.reduce((sum, client) => sum + client.successes, 0)
    const failed = [...this.requests.failures.values()].reduce((sum, count) => sum + count, 0)
    return { requests: successes + failed, failed, orders: this.data.ledgers.order.ids.length }
  }

  /** Undefined if every client has been served for two seconds without a failure. */
  findUnserved(): string | undefined {
    const fromMs = performance.now() - 2_000
    // A request that hangs has not failed yet, but its fault must stay in the journal until it does.
    const hanging = this.#clients.find(({ failure, servedAtMs }) => failure === undefined && servedAtMs < fromMs)
    if (hanging !== undefined) return `${hanging.errand} through ${hanging.door.name}: waits for a response`
    const client = this.#clients.find(({ wellSinceMs }) => wellSinceMs > fromMs)
    return client && `${client.errand} through ${client.door.name}: ${client.failure?.text ?? 'has only just succeeded'}`
  }

  /** Requests are too brief to show whether a task is drained before its stop signal. A held WebSocket shows it. */
  #checkLostSocket(door: HostName): void {
    const heldMs = performance.now() - (this.holdsSocketsSinceMs ?? -Infinity)
    const path = { hosts: [door, ...this.journal.hostsOf('web', 'app')], startMs: performance.now() }
    if (heldMs < drainMs && !this.journal.excuse('closed socket', path))
      throw new BrokenPromise(
        'service',
        `the WebSocket through ${door} was closed ${secondsOf(heldMs)} into the step, before its drain time`,
      )
  }

  #recordGap({ errand, door, gapStartMs, endMs, text }: Failure): void {
    this.#transcript.record(
      `    gap: ${errand} through ${door}, ${secondsOf(endMs - gapStartMs)} from ${timeOf(gapStartMs)}: ${text}`,
    )
  }

  async #watchEngines(): Promise<void> {
    const wasSaturated = saturationMeter()
    for (let before: readonly string[] = []; !this.#closing.signal.aborted; await sleep(checkIntervalMs)) {
      const overdue = findOverdue(this.openCommands, this.journal)
      if (overdue !== undefined) throw new BrokenPromise('progress', overdue)
      if (wasSaturated()) this.journal.busyAtMs = performance.now()
      const running = await runningOn(this.#hosts)
      this.journal.see(running.map(({ service, host }) => ({ role: roleOf(service), host: host.name })))
      // `report` is the shop's scheduled job, whose containers come and go.
      const now = running.filter(({ service }) => service !== 'report').map(nameOf)
      const changes = [
        ...before.filter((each) => !now.includes(each)).map((each) => `-${each}`),
        ...now.filter((each) => !before.includes(each)).map((each) => `+${each}`),
      ]
      if (changes.length > 0) this.#transcript.record(`    engines: ${changes.join(', ')}`)
      before = now
      await this.data.check(running)
    }
  }

  /**
   * Checks that skein names the cause of each long gap, one gap at a time. One response counts for all gaps whose cause it names.
   */
  async #watchAlerting(): Promise<void> {
    // The gaps whose cause skein has named, identified by their start times.
    const explained = new Set<number | undefined>()
    const isUnexplained = ({ failure }: Client): boolean =>
      failure !== undefined &&
      failure.endMs - failure.gapStartMs > alertWithinMs &&
      !explained.has(failure.gapStartMs) &&
      !this.journal.excuse('unexplained outage', { isStarting: false, door: failure.door }, `${failure.gapStartMs}`)
    for (; !this.#closing.signal.aborted; await sleep(checkIntervalMs)) {
      const client = this.#clients.find(isUnexplained)
      const healthyHost = this.#hosts.find(({ name }) => this.journal.disturbances.every(({ host }) => host !== name))
      if (client === undefined || healthyHost === undefined) continue
      const listed = await this.alerts.read(healthyHost)
      const alerts = typeof listed === 'string' ? [] : listed
      this.#transcript.record([`    ${healthyHost.name}$ skein status`, ...alerts.map(({ text }) => `✖ ${text}`)].join('\n'))
      for (const { errand, failure } of this.#clients)
        if (alerts.some((each) => explains(each, { needs: needsOf(errand) }, this.journal.disturbances)))
          explained.add(failure?.gapStartMs)
      if (!isUnexplained(client)) continue
      // The commands may have seen a cluster that had just recovered. Only a later request can tell.
      const requestedMs = performance.now()
      while (isUnexplained(client) && (client.failure?.startMs ?? 0) < requestedMs + 2 * checkIntervalMs)
        await sleep(checkIntervalMs)
      if (isUnexplained(client))
        throw new BrokenPromise(
          'candour',
          `${client.errand} through ${client.door.name} has failed for over 10 s, and skein does not name the cause`,
        )
    }
  }
}
