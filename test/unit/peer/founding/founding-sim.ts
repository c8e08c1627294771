/**
 * Simulates the bootstrap (founding) of a cluster in virtual time, with crashes, lost state, lost messages and partitions. Each
 * process runs `FoundingCore`, the Paxos logic with which the initial managers agree on one initial cluster state.
 */
import { type Random, randomBelow, seededRandom } from '../../../../lib/base/random.js'
import {
  type AcceptorState,
  FoundingCore,
  type PaxosEffects,
  type PaxosParticipant,
  type PaxosRequest,
} from '../../../../lib/peer/founding/paxos.js'

/** Stands in for the initial cluster state. `by` is the process that proposed it. */
export interface Value {
  readonly by: string
  readonly members: readonly string[]
}

export interface SimOptions {
  readonly seed: number
  /** The number of processes. */
  readonly processes: number
  /** The number of initial managers that each process waits for. */
  readonly expect: number
  /** The time at which faults stop. */
  readonly chaosMs: number
  readonly endMs: number
  /** The maximum number of restarts, over all processes, that lose their state and take a new id. */
  readonly amnesias: number
  /** A permanent partition; if undefined, partitions come and go. */
  readonly halves?: readonly (readonly number[])[]
}

export interface SimResult {
  /** Each process's decided value, or undefined if it has not decided. */
  readonly decided: readonly (Value | undefined)[]
  /** Every value that any process ever considered chosen. */
  readonly values: ReadonlySet<Value>
  readonly crashes: number
}

interface Process {
  readonly at: number
  self: PaxosParticipant
  core: FoundingCore<Value>
  /** The state on disk. */
  memory: AcceptorState<Value> | undefined
  up: boolean
  /** Identifies this run of the process. Events scheduled by an earlier run are dropped. */
  start: number
  /** When its last queued disk write completes. */
  writtenMs: number
  decided: Value | undefined
}

export function simulateFounding(o: SimOptions): SimResult {
  const random: Random = seededRandom(o.seed)
  const events: { readonly atMs: number; readonly order: number; readonly callback: () => void }[] = []
  const values = new Set<Value>()
  let nowMs = 0
  let order = 0
  let crashes = 0
  let amnesias = o.amnesias
  let ids = 0
  let groups: readonly (readonly number[])[] = o.halves ?? []
  const loss = 0.05 + random() * 0.4

  const after = (delayMs: number, callback: () => void): void =>
    void events.push({ atMs: nowMs + delayMs, order: order++, callback })
  const isChaos = (): boolean => nowMs < o.chaosMs
  const newSelf = (at: number): PaxosParticipant => {
    ids++
    const id = `${randomBelow(random, 36 ** 4).toString(36)}-${ids}`
    return { id, name: id, address: `p${at}` }
  }
  const boot = (self: PaxosParticipant, memory: AcceptorState<Value> | undefined): FoundingCore<Value> =>
    new FoundingCore(self, o.expect, random, memory)
  const processes: Process[] = Array.from({ length: o.processes }, (_, at) => {
    const self = newSelf(at)
    return { at, self, core: boot(self, undefined), memory: undefined, up: false, start: 0, writtenMs: 0, decided: undefined }
  })

  const reaches = (a: number, b: number): boolean => {
    if (groups.length === 0) return true
    return groups.some((group) => group.includes(a) && group.includes(b))
  }
  const isDelivered = (a: number, b: number): boolean => reaches(a, b) && (!isChaos() || random() >= loss)
  const latencyMs = (): number => 1 + randomBelow(random, isChaos() && random() < 0.1 ? 4_000 : 60)

  /** Acts once the state is durable, unless the process dies first. */
  const durably = (process: Process, memory: AcceptorState<Value> | undefined, callback: () => void): void => {
    const { start } = process
    if (memory === undefined && process.writtenMs < nowMs) {
      callback()
      return
    }
    process.writtenMs = Math.max(process.writtenMs, nowMs) + (memory === undefined ? 0 : 1 + randomBelow(random, 30))
    after(process.writtenMs - nowMs, () => {
      if (process.start !== start || !process.up) return
      process.memory = memory ?? process.memory
      callback()
    })
  }

  const request = (process: Process, to: number, question: PaxosRequest<Value>): void => {
    const { start } = process
    const target = processes[to] as Process
    const isSelf = to === process.at
    if (!isSelf && !isDelivered(process.at, to)) return
    const copies = isSelf || random() > 0.1 ? 1 : 2
    for (let copy = 0; copy < copies; copy++) {
      after(isSelf ? 0 : latencyMs(), () => {
        if (!target.up) return
        const { answer, memory } = target.core.handleRequest(question)
        const who = target.self
        durably(target, memory, () => {
          if (!isSelf && !isDelivered(to, process.at)) return
          after(isSelf ? 0 : latencyMs(), () => {
            if (process.up && process.start === start) carryOut(process, process.core.onResponse(who, answer, nowMs))
          })
        })
      })
    }
  }

  // Performs the core's effects: saves `memory`, and then sends the request, builds a value to propose (`make`) or records the
  // decision.
  const carryOut = (process: Process, { memory, request: outgoing, make, outcome }: PaxosEffects<Value>): void => {
    const { start } = process
    durably(process, memory, () => {
      for (const { address } of outgoing?.to ?? [])
        request(process, Number(address.slice(1)), outgoing?.question as PaxosRequest<Value>)
      if (make !== undefined) {
        after(5 + randomBelow(random, 200), () => {
          if (!process.up || process.start !== start) return
          const value = { by: process.self.id, members: make.members.map(({ id }) => id) }
          carryOut(process, process.core.made(make.ballot, value))
        })
      }
      if (outcome?.type === 'decided' && process.decided === undefined) {
        process.decided = outcome.value
        values.add(outcome.value)
      }
    })
  }

  const startTicking = (process: Process): void => {
    const { start } = process
    const step = (): void => {
      if (!process.up || process.start !== start) return
      for (const { at } of processes) if (at !== process.at) request(process, at, { type: 'hello' })
      carryOut(process, process.core.tick(nowMs))
      after(300 + randomBelow(random, 400), step)
    }
    step()
  }
  const startProcess = (process: Process): void => {
    if (process.up) return
    process.up = true
    startTicking(process)
  }
  const crash = (process: Process): void => {
    crashes++
    process.up = false
    process.start++
    process.decided = undefined
    const forgets = amnesias > 0 && random() < 0.3
    if (forgets) {
      amnesias--
      process.self = newSelf(process.at)
      process.memory = undefined
    }
    process.core = boot(process.self, process.memory)
  }

  for (const process of processes) after(randomBelow(random, 3_000), () => startProcess(process))
  for (let atMs = 500; atMs < o.chaosMs; atMs += 200 + randomBelow(random, 3_000)) {
    after(atMs, () => {
      const what = random()
      const victim = processes[randomBelow(random, processes.length)] as Process
      if (what < 0.45) crash(victim)
      else if (what < 0.8) startProcess(victim)
      else if (o.halves === undefined) {
        const side = processes.filter(() => random() < 0.5).map(({ at }) => at)
        groups = random() < 0.4 ? [] : [side, processes.map(({ at }) => at).filter((at) => !side.includes(at))]
      }
    })
  }
  after(o.chaosMs, () => {
    if (o.halves === undefined) groups = []
    for (const process of processes) startProcess(process)
  })

  while (events.length > 0) {
    let next = 0
    for (let at = 1; at < events.length; at++) {
      const [a, b] = [events[at], events[next]]
      if (a !== undefined && b !== undefined && (a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order))) next = at
    }
    const [event] = events.splice(next, 1)
    if (event === undefined || event.atMs > o.endMs) break
    nowMs = event.atMs
    event.callback()
    if (nowMs > o.chaosMs && processes.every(({ decided }) => decided !== undefined)) break
  }
  return { decided: processes.map(({ decided }) => decided), values, crashes }
}
