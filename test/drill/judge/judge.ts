/** Watches the shop from outside the whole time. It asks the engines, the database and the clients, and imports nothing of skein. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Host } from '../site/host.js'
import type { HostName } from '../steps.js'
import { BrokenPromise, type Story, secondsOf, timeOf } from '../story.js'
import { candourMs, complaintsOf, namesCause, problemsAt, questionsOn } from './candour.js'
import { Client, type Door } from './clients.js'
import { nameOf, runningOn } from './containers.js'
import { DataJudge } from './data.js'
import { type Disturbance, deadlineOf, errands, type Failure } from './gaps.js'

const lookMs = 1_000
/** docs/guides/ports.md */
const drainMs = 30_000

export class Judge {
  readonly data: DataJudge
  /** Since when the clients keep their WebSockets open. Undefined while they replace them. */
  holdsSocketsSinceMs: number | undefined
  readonly #hosts: readonly Host[]
  readonly #story: Story
  readonly #clients: readonly Client[]
  readonly #closing = new AbortController()
  #disturbances: Disturbance[] = []
  #failures = 0

  constructor(hosts: readonly Host[], story: Story) {
    this.#hosts = hosts
    this.#story = story
    this.data = new DataJudge(hosts)
    const witness = {
      ledgers: this.data.ledgers,
      holdsSockets: () => this.holdsSocketsSinceMs !== undefined,
      lostSocket: ({ name }: Door) => this.#judgeLostSocket(name),
      failed: (failure: Failure) => this.#judgeFailure(failure),
      recovered: (last: Failure) => this.#tellGap(last),
    }
    this.#clients = hosts.flatMap((host) => errands.map((errand) => new Client(host, errand, witness)))
  }

  /** Resolves after `close`, and rejects as soon as a promise breaks. */
  async watch(): Promise<void> {
    const { signal } = this.#closing
    await Promise.all([...this.#clients.map((client) => client.run(signal)), this.#watchEngines(), this.#watchCandour()])
  }

  close(): void {
    this.#closing.abort()
  }

  get tally(): { readonly requests: number; readonly failed: number; readonly orders: number } {
    const successes = this.#clients.reduce((sum, client) => sum + client.successes, 0)
    return { requests: successes + this.#failures, failed: this.#failures, orders: this.data.ledgers.order.ids.length }
  }

  /** Call this before the disturbance begins, and the result once it is repaired. */
  disturb(kind: Disturbance['kind'], host?: HostName): () => void {
    const disturbance = { kind, ...(host && { host }), startMs: performance.now(), repairedMs: Infinity }
    this.#disturbances.push(disturbance)
    return () => {
      disturbance.repairedMs = Math.min(disturbance.repairedMs, performance.now())
    }
  }

  /** From now on, the disturbances so far excuse nothing. */
  declareCalm(): void {
    this.#disturbances = []
  }

  /** Undefined if every client has been served for two seconds without a failure. */
  findUnserved(): string | undefined {
    const client = this.#clients.find(({ wellSinceMs }) => wellSinceMs > performance.now() - 2_000)
    return client && `${client.errand} through ${client.door.name}: ${client.failure?.text ?? 'has only just succeeded'}`
  }

  #judgeFailure(failure: Failure): void {
    this.#failures++
    // The update of the database has one gap, however long its command waits.
    const [only, second] = this.#disturbances
    if (only?.kind === 'database' && second === undefined) only.repairedMs = Math.min(only.repairedMs, failure.gapStartMs)
    const deadlineMs = deadlineOf(failure, this.#disturbances, this.data.homes)
    if (failure.startMs <= deadlineMs) return
    const what = `${failure.errand} through ${failure.door} failed at ${timeOf(failure.startMs)} (${failure.text})`
    const why = deadlineMs === -Infinity ? 'and no fault explains it' : `but had to work again from ${timeOf(deadlineMs)} on`
    throw new BrokenPromise('service', `${what}, ${why}`)
  }

  /** Requests are too brief to show whether a task is drained before its stop signal. A held WebSocket shows it. */
  #judgeLostSocket(door: HostName): void {
    const heldMs = performance.now() - (this.holdsSocketsSinceMs ?? -Infinity)
    if (this.#disturbances.length === 0 && heldMs < drainMs)
      throw new BrokenPromise(
        'service',
        `the WebSocket through ${door} was closed ${secondsOf(heldMs)} into the step, before its drain time`,
      )
  }

  /** There may be no peer to ask then. */
  get #isRestoring(): boolean {
    return this.#disturbances.some(({ kind, repairedMs }) => kind === 'cluster' && repairedMs === Infinity)
  }

  #tellGap({ errand, door, gapStartMs, endMs, text }: Failure): void {
    this.#story.tell(`    gap: ${errand} through ${door}, ${secondsOf(endMs - gapStartMs)} from ${timeOf(gapStartMs)}: ${text}`)
  }

  async #watchEngines(): Promise<void> {
    for (let before: readonly string[] = []; !this.#closing.signal.aborted; await sleep(lookMs)) {
      const running = await runningOn(this.#hosts)
      const now = running.filter(({ service }) => service !== 'report').map(nameOf)
      const changes = [
        ...before.filter((each) => !now.includes(each)).map((each) => `-${each}`),
        ...now.filter((each) => !before.includes(each)).map((each) => `+${each}`),
      ]
      if (changes.length > 0) this.#story.tell(`    engines: ${changes.join(', ')}`)
      before = now
      await this.data.look(running)
    }
  }

  /** Asks about one open gap after the other. An answer counts for all gaps whose cause it names. */
  async #watchCandour(): Promise<void> {
    const explained = new Set<number | undefined>()
    const isOpen = ({ failure }: Client): boolean =>
      !this.#isRestoring &&
      failure !== undefined &&
      failure.endMs - failure.gapStartMs > candourMs &&
      !explained.has(failure.gapStartMs)
    for (; !this.#closing.signal.aborted; await sleep(lookMs)) {
      const client = this.#clients.find(isOpen)
      const desk = this.#hosts.find(({ name }) => this.#disturbances.every(({ host }) => host !== name))
      if (client === undefined || desk === undefined) continue
      const listed = await problemsAt(desk)
      for (const words of listed === undefined ? questionsOn(client.errand, client.door) : [['status']]) {
        if (!isOpen(client)) break
        const complaints = listed ?? (await complaintsOf(desk, words))
        this.#story.tell(`    ${desk.name}$ skein ${words.join(' ')}\n${complaints.join('\n')}`)
        for (const { errand, failure } of this.#clients)
          if (namesCause(complaints, errand, this.#disturbances)) explained.add(failure?.gapStartMs)
      }
      if (!isOpen(client)) continue
      // The commands may have seen a cluster that had just recovered. Only a later request can tell.
      const askedMs = performance.now()
      while (isOpen(client) && (client.failure?.startMs ?? 0) < askedMs + 2 * lookMs) await sleep(lookMs)
      if (isOpen(client))
        throw new BrokenPromise(
          'candour',
          `${client.errand} through ${client.door.name} has failed for over 10 s, and skein does not name the cause`,
        )
    }
  }
}
