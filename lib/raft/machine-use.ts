/**
 * Detects a state machine that would get a group's commands twice, because two members share it, or because it is opened again
 * with the state that the log is about to rebuild. That does no harm if it has no state, or if the app has emptied it, so its
 * snapshot is compared with the one that it gave when it was first opened.
 */
import { createHash } from 'node:crypto'
import { types } from 'node:util'
import { SkeinError } from '../base/errors.js'
import { dismissPromise } from '../base/user-code.js'
import type { RaftId } from './core/index.js'

export interface MachineUser {
  readonly id: RaftId
  readonly clusterId: string
  readonly dir?: string | undefined
}

interface Machine {
  snapshot(): unknown
}

interface Use {
  readonly emptyDigest: string | undefined
  /** The member whose commands or snapshot the machine has received last. */
  writer?: MachineUser
}

const uses = new WeakMap<Machine, Use>()

/** One member's use of a state machine. */
export class MachineUse {
  readonly #machine: Machine
  readonly #member: MachineUser
  readonly #use: Use

  constructor(machine: Machine, member: MachineUser) {
    this.#machine = machine
    this.#member = member
    this.#use = uses.get(machine) ?? { emptyDigest: digestOf(machine) }
    uses.set(machine, this.#use)
  }

  /** Notes that the machine's state is now this member's. */
  claim(): void {
    this.#use.writer = this.#member
  }

  /** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION if the machine has state from this member's earlier start, or another member */
  rejectForeignState(): void {
    const { writer, emptyDigest } = this.#use
    const { id, clusterId, dir } = this.#member
    if (writer === undefined || writer === this.#member || writer.clusterId !== clusterId) return
    const isSameLog = writer.id !== id || (dir !== undefined && writer.dir === dir)
    if (!isSameLog || digestOf(this.#machine) === emptyDigest) return
    const message = `stateMachine: this object holds the state of member ${writer.id}, so commands would be applied to it twice; make a new one for each Raft.open`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'stateMachine' })
  }
}

/** Undefined if the snapshot cannot be read at once. */
function digestOf(machine: Machine): string | undefined {
  if (types.isAsyncFunction(machine.snapshot)) return undefined
  try {
    const [chunks, hash] = [machine.snapshot(), createHash('sha256')]
    if (dismissPromise(chunks)) return undefined
    for (const chunk of chunks as Iterable<Uint8Array>) hash.update(chunk)
    return hash.digest('hex')
  } catch {
    return undefined // reported when the member takes a snapshot
  }
}
