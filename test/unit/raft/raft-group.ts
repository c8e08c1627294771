/** Runs complete Raft peers in one process and in real time, for tests of the public `Raft` class. */

import type { RaftId } from '../../../lib/raft/core/index.js'
import { Raft, type RaftPeerOptions } from '../../../lib/raft/raft.js'
import type { RaftTransport } from '../../../lib/raft/runner/index.js'
import type { StateMachine } from '../../../lib/raft/typed-machine.js'
import { isSettled } from './settled.js'

export type TestCommand = { readonly add: number } | { readonly boom: string }

/** A state machine that sums numbers and counts the calls of `apply`. */
export class SumMachine implements StateMachine<TestCommand, number> {
  sum = 0
  calls = 0
  readonly codec = {
    encode: (command: TestCommand) => Buffer.from(JSON.stringify(command)),
    decode: (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString()) as TestCommand,
  }

  apply(command: TestCommand): number {
    this.calls++
    if ('add' in command) this.sum += command.add
    return this.sum
  }

  snapshot(): Iterable<Uint8Array> {
    return [Buffer.from(String(this.sum))]
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    let text = ''
    for await (const chunk of chunks) text += Buffer.from(chunk).toString()
    this.sum = Number(text)
  }
}

export interface Member {
  readonly raft: Raft<TestCommand, number>
  readonly machine: SumMachine
}

/** Peers that exchange frames through function calls. `cut` disconnects a peer until `heal`. */
export class Group {
  readonly #members = new Map<RaftId, Member>()
  readonly #cut = new Set<RaftId>()
  readonly #checks = new Set<() => void>()

  get members(): readonly Member[] {
    return [...this.#members.values()]
  }

  member(id: RaftId): Member {
    const member = this.#members.get(id)
    if (member === undefined) throw new Error(`no member ${id}`)
    return member
  }

  async start(id: RaftId, options: Partial<RaftPeerOptions<TestCommand, number>> = {}): Promise<Member> {
    const machine = new SumMachine()
    const raft = await Raft.open({
      id,
      clusterId: 'sums',
      stateMachine: machine,
      transport: this.#transport(id),
      tickMs: 20,
      ...options,
    })
    const member = { raft, machine }
    this.#members.set(id, member)
    raft.observe(() => this.#check())
    raft.start()
    return member
  }

  /** Bootstraps a cluster with these voters, and resolves with its leader. */
  async found(...ids: readonly RaftId[]): Promise<Member> {
    for (const id of ids) await this.start(id, { bootstrap: ids })
    return this.leader()
  }

  /** Resolves with the confirmed leader, once its election is over for all members that are not cut off. */
  async leader(): Promise<Member> {
    const linked = () => this.members.map(({ raft }) => raft.status()).filter(({ id }) => !this.#cut.has(id))
    const leads = ({ raft }: Member) => isSettled(raft.status(), linked())
    for (;;) {
      await this.until(() => this.members.some(leads))
      for (const member of this.members.filter(leads)) {
        const isConfirmed = await member.raft.verifyLeader({ deadlineMs: 1_000 }).then(
          () => true,
          () => false, // somebody else leads, or will
        )
        if (isConfirmed) return member
      }
    }
  }

  cut(id: RaftId): void {
    this.#cut.add(id)
  }

  heal(id: RaftId): void {
    this.#cut.delete(id)
  }

  async stop(id: RaftId): Promise<void> {
    await this.member(id).raft.stop()
    this.#members.delete(id)
  }

  async end(): Promise<void> {
    for (const { raft } of this.members) await raft.stop()
  }

  /** Resolves once `condition` holds. Checks after every frame and event. */
  until(condition: () => boolean): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    const check = (): void => {
      if (!condition()) return
      this.#checks.delete(check)
      resolve()
    }
    this.#checks.add(check)
    check()
    return promise
  }

  #check(): void {
    for (const check of [...this.#checks]) check()
  }

  #transport(from: RaftId): RaftTransport {
    const reach = (to: RaftId) => (this.#cut.has(from) || this.#cut.has(to) ? undefined : this.#members.get(to)?.raft)
    return {
      send: (to, frame) => {
        setImmediate(() => {
          reach(to)?.receive(from, frame)
          this.#check()
        })
        return true
      },
      sendSnapshotPiece: async (to, piece) => {
        const raft = reach(to)
        if (raft === undefined) throw new Error(`no link from ${from} to ${to}`)
        return await raft.receiveSnapshotPiece(from, piece)
      },
    }
  }
}
