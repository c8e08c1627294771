/**
 * The simulated client of the Raft lab, an interactive teaching page. It tracks the outcome of each read and write, and reports a
 * stale read as a violation of linearizability.
 */
import type { Explanation } from './explain.js'
import type { SafetyChecker } from './safety.js'
import { type ConfirmedRead, commonLength, isWrite, type LogCell, type ServerView } from './server.js'

/** A write with its position in the log. */
interface Written {
  readonly index: number
  readonly text: string
}

export interface LabRequest {
  readonly id: number
  readonly server: number
  /** Such as `x=1`. Undefined for a read. */
  readonly write: string | undefined
  /** The latest write that the client knew to be complete when it sent the request. A read must reflect that write. */
  readonly known: Written | undefined
  state: 'waiting' | 'answered' | 'stale' | 'failed'
  answer: string
  /** A read is answered once its server has applied this entry. */
  readIndex?: number
}

/** The client only observes the servers. It sends nothing over the simulated network, so it never affects the run. */
export class LabClient {
  readonly requests: LabRequest[] = []
  readonly #safety: SafetyChecker
  readonly #waiting = new Map<number, Set<LabRequest>>()
  readonly #writes = new Map<string, LabRequest>()
  readonly #lastApplied = new Map<number, readonly LogCell[]>()
  #known: Written | undefined

  constructor(safety: SafetyChecker) {
    this.#safety = safety
  }

  get confirmedWrites(): number {
    return this.requests.filter(({ write, state }) => write !== undefined && state === 'answered').length
  }

  waitingAt(server: number): LabRequest[] {
    return [...(this.#waiting.get(server) ?? [])]
  }

  send(server: number, kind: 'write' | 'read'): LabRequest {
    const write = kind === 'write' ? `x=${this.#writes.size + 1}` : undefined
    const request: LabRequest = {
      id: this.requests.length,
      server,
      write,
      known: this.#known,
      state: 'waiting',
      answer: 'waiting',
    }
    this.requests.push(request)
    if (write !== undefined) this.#writes.set(write, request)
    this.#waiting.set(server, (this.#waiting.get(server) ?? new Set<LabRequest>()).add(request))
    return request
  }

  fail(request: LabRequest, response: string): void {
    this.#end(request, 'failed', response)
  }

  /** The server lost its memory, and with it the client's connection. */
  abandon(server: number): void {
    for (const request of this.waitingAt(server)) this.fail(request, request.write ? 'outcome unknown' : 'no answer')
  }

  /**
   * Completes or fails the requests that wait at a server, given its state before and after one Raft input. `reads` are those
   * whose read index has been confirmed. Yields explanations for the student, each with its section of the Raft paper.
   */
  *observe(was: ServerView, now: ServerView, reads: readonly ConfirmedRead[]): Generator<Explanation> {
    const before = this.#lastApplied.get(now.id) ?? []
    this.#lastApplied.set(now.id, now.applied)
    if (!this.#waiting.get(now.id)?.size) return
    for (const { id, index } of reads) this.requests[id]!.readIndex ??= index
    if (now.applied !== before) yield* this.#confirmWrites(now, before.length)
    if (now.applied !== before || reads.length > 0) yield* this.#serveReads(now)
    if (now.log !== was.log) this.#failDeletedWrites(was, now)
    if (was.role !== 'leader' || now.role === 'leader') return
    for (const request of this.waitingAt(now.id))
      if (request.write === undefined && request.readIndex === undefined) this.fail(request, 'no answer')
  }

  *#confirmWrites({ id, applied }: ServerView, from: number): Generator<Explanation> {
    for (let at = from; at < applied.length; at++) {
      const { text } = applied[at]!
      const request = this.#writes.get(text)
      if (request?.server !== id || request.state !== 'waiting') continue
      this.#end(request, 'answered', 'done')
      this.#learn({ index: at + 1, text })
      yield [`S${id} has applied ${text} and confirms the write to the client.`, '§5.3', { isKey: true }]
    }
  }

  *#serveReads({ id, applied }: ServerView): Generator<Explanation> {
    for (const request of this.waitingAt(id)) {
      if ((request.readIndex ?? Infinity) > applied.length) continue
      const index = applied.findLastIndex(isWrite) + 1
      const text = applied[index - 1]?.text ?? 'x is unset'
      const { known } = request
      const isStale = known !== undefined && applied[known.index - 1]?.text !== known.text
      this.#end(request, isStale ? 'stale' : 'answered', isStale ? `${text} (stale)` : text)
      if (isStale) this.#safety.report('Linearizable Reads', `S${id} answered "${text}" after ${known.text} was complete.`)
      else if (index > 0) this.#learn({ index, text })
      yield [`S${id} answers the read: ${text}.`, '§8', { isKey: true }]
    }
  }

  /** Another server may still hold the entry and commit it, so the client cannot be told that the write failed. */
  #failDeletedWrites(was: ServerView, now: ServerView): void {
    for (const { text } of was.log.slice(commonLength(was.log, now.log))) {
      const request = this.#writes.get(text)
      if (request?.server === now.id && request.state === 'waiting') this.fail(request, 'outcome unknown')
    }
  }

  #learn(written: Written): void {
    if (written.index > (this.#known?.index ?? 0)) this.#known = written
  }

  #end(request: LabRequest, state: LabRequest['state'], response: string): void {
    request.state = state
    request.answer = response
    this.#waiting.get(request.server)?.delete(request)
  }
}
