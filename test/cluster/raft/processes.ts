/**
 * Runs three Raft peers as child processes, so that tests can suspend or stall them. The parent relays their messages, and `cut`
 * disconnects a peer until `heal`. The peers replicate a sum and use lease reads, which a leader serves without contacting a
 * quorum while its followers have promised not to vote.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { Test } from 'tap'
import type { ChildMessage, LeasePeerRequest } from './lease-peer.js'

export type PeerResponse = Extract<ChildMessage, { type: 'answer' }>
type Role = Extract<ChildMessage, { type: 'role' }>
type RequestWithoutId = LeasePeerRequest extends infer One
  ? One extends { requestId: number }
    ? Omit<One, 'requestId'>
    : never
  : never

const program = fileURLToPath(new URL('lease-peer.js', import.meta.url))
export const ids = [1, 2, 3]

/** Three processes; the parent is the network between them. */
export class Processes {
  readonly #children = new Map<number, ChildProcess>()
  readonly #roles = new Map<number, Role>()
  readonly #waiting = new Set<() => void>()
  readonly #responses = new Map<number, (response: PeerResponse) => void>()
  readonly #cut = new Set<number>()
  #requests = 0

  /** `honest` selects the system clock. `dreaming` selects a clock that stops while its process is suspended. */
  constructor(t: Test, clockName: 'honest' | 'dreaming') {
    for (const id of ids) {
      const child = fork(program, [String(id), ids.join(), clockName])
      this.#children.set(id, child)
      child.on('message', (message: ChildMessage) => this.#onMessage(id, message))
    }
    t.teardown(() => this.#end())
  }

  send(id: number, message: LeasePeerRequest): void {
    // Messages to an exited process are dropped and never answered.
    this.#children.get(id)?.send(message, () => {})
  }

  request(id: number, message: RequestWithoutId): Promise<PeerResponse> {
    const requestId = ++this.#requests
    const { promise, resolve } = Promise.withResolvers<PeerResponse>()
    this.#responses.set(requestId, resolve)
    this.send(id, { ...message, requestId } as LeasePeerRequest)
    return promise
  }

  signal(id: number, name: 'SIGSTOP' | 'SIGCONT'): void {
    this.#children.get(id)?.kill(name)
  }

  cut(id: number): void {
    this.#cut.add(id)
  }

  heal(): void {
    this.#cut.clear()
  }

  /** Waits for a peer to report leadership in a term higher than `above`. */
  async leader(above = 0): Promise<Role & { readonly id: number }> {
    const { promise, resolve } = Promise.withResolvers<Role & { readonly id: number }>()
    const check = () => {
      for (const [id, role] of this.#roles) if (role.isLeader && role.term > above) resolve({ ...role, id })
    }
    this.#waiting.add(check)
    check()
    return promise
  }

  /** Repeats a read until the leader serves it from its lease. */
  async leased(id: number): Promise<PeerResponse> {
    for (;;) {
      const response = await this.request(id, { type: 'read', consistency: 'lease', deadlineMs: 5_000 })
      if (response.readsByLease > 0) return response
    }
  }

  #onMessage(id: number, message: ChildMessage): void {
    if (message.type === 'frame') {
      if (!this.#cut.has(id) && !this.#cut.has(message.to)) this.send(message.to, { ...message, from: id })
    } else if (message.type === 'answer') this.#responses.get(message.requestId)?.(message)
    else {
      this.#roles.set(id, message)
      for (const check of [...this.#waiting]) check()
    }
  }

  async #end(): Promise<void> {
    for (const child of this.#children.values()) {
      const { promise, resolve } = Promise.withResolvers<void>()
      child.once('exit', () => resolve())
      child.kill('SIGKILL')
      await promise
    }
  }
}
