import { SkeinBug } from '../../../base/assert.js'
import type { RawNode } from '../../core/index.js'
import type { ResolvedRunnerOptions } from '../options.js'
import { Proposal, type Proposals, type ProposeOptions } from './proposals.js'
import { proposalRejected, raftAbortedError, raftBusyError, tooLarge } from './rejections.js'

/** Limits on one batch of commands, so that the batch fits in one append message and one link frame. */
const batchBytesMax = 48 * 1024
const batchEntriesMax = 512

interface Command {
  readonly data: Uint8Array
  readonly more: readonly Uint8Array[] | undefined
  readonly proposal: Proposal
}

/**
 * Submits writes to the Raft core, or rejects them. Accepted proposals wait in `Proposals`. Commands are queued until the
 * runner's next cycle and submitted in batches, because the core sends an append for every call.
 */
export class Proposer {
  readonly #node: RawNode
  readonly #options: ResolvedRunnerOptions
  readonly #proposals: Proposals
  #commands: Command[] = []
  #queuedEntries = 0

  constructor(node: RawNode, options: ResolvedRunnerOptions, proposals: Proposals) {
    this.#node = node
    this.#options = options
    this.#proposals = proposals
  }

  /**
   * Queues a command until the next `flush`.
   * @param more Further entries that must directly follow `data` in the log.
   */
  command(data: Uint8Array, o: ProposeOptions, more?: readonly Uint8Array[]): Promise<unknown> {
    const { maxEntryBytes } = this.#options
    if (data.length === 0 || data.length > maxEntryBytes) throw tooLarge(data.length, maxEntryBytes)
    const proposal = this.#admit(o, 1 + (more?.length ?? 0))
    if (proposal.isAbortable) proposal.onAbort(() => this.#reject(proposal, raftAbortedError('propose')))
    this.#commands.push({ data, more, proposal })
    this.#queuedEntries += proposal.entryCount
    return proposal.promise
  }

  /**
   * Flushes the queued commands, then calls `propose`, which must append exactly one change of members.
   * @throws {SkeinBug} the core is broken
   */
  put(propose: () => void, o: ProposeOptions): Promise<unknown> {
    this.flush()
    const proposal = this.#admit(o)
    const rejection = this.#rejectionOf(propose)
    if (rejection !== undefined) throw rejection
    this.#proposals.wait(this.#node.lastIndex(), this.#node.basicStatus().term, proposal, 'members')
    return proposal.promise
  }

  /**
   * Submits all queued commands to the core.
   * @throws {SkeinBug} the core is broken
   */
  flush(): void {
    if (this.#commands.length === 0) return
    const commands = this.#commands.filter(({ proposal }) => !proposal.isSettled)
    this.#commands = []
    this.#queuedEntries = 0
    for (const batch of batchesOf(commands)) {
      if (this.#propose(batch) === undefined || batch.length === 1) continue
      // Retry one by one. Some commands may fit individually, and the others get their own error.
      for (const command of batch) this.#propose([command])
    }
  }

  /** Rejects the commands that are still queued. */
  rejectQueued(error: unknown): void {
    this.#queuedEntries = 0
    for (const { proposal } of this.#commands.splice(0)) if (!proposal.isSettled) this.#reject(proposal, error)
  }

  /** Returns the refusal, if any. A single refused command is rejected here, but a refused batch is left to the caller. */
  #propose(commands: readonly Command[]): unknown {
    const entries = this.#options.entriesOf(commands.flatMap(({ data, more }) => (more ? [data, ...more] : data)))
    const rejection = this.#rejectionOf(() => this.#node.proposeAll(entries))
    let index = this.#node.lastIndex() - entries.length
    if (rejection === undefined)
      for (const { proposal } of commands) {
        index += proposal.entryCount
        this.#proposals.wait(index, this.#node.basicStatus().term, proposal)
      }
    else if (commands.length === 1) this.#reject(commands[0]!.proposal, rejection)
    return rejection
  }

  #admit(o: ProposeOptions, entryCount = 1): Proposal {
    const { clock, electionTicks, tickMs, maxPendingProposals } = this.#options
    if (o.signal?.aborted) throw raftAbortedError('propose')
    if (this.#proposals.size + this.#queuedEntries + entryCount > maxPendingProposals) throw raftBusyError('maxPendingProposals')
    return new Proposal(clock.now(), o.deadlineMs ?? electionTicks * tickMs * 5, o, entryCount)
  }

  #rejectionOf(propose: () => void): unknown {
    try {
      propose()
      return undefined
    } catch (error) {
      if (error instanceof SkeinBug) throw error
      return proposalRejected(error, this.#node.basicStatus())
    }
  }

  #reject(proposal: Proposal, error: unknown): void {
    this.#proposals.rejected += proposal.entryCount
    proposal.reject(error)
  }
}

function* batchesOf(commands: readonly Command[]): Iterable<readonly Command[]> {
  let [from, sizeBytes, entries] = [0, 0, 0]
  for (let at = 0; at < commands.length; at++) {
    const [{ length }, { entryCount }] = [commands[at]!.data, commands[at]!.proposal]
    if (at > from && (sizeBytes + length > batchBytesMax || entries + entryCount > batchEntriesMax)) {
      yield commands.slice(from, at)
      ;[from, sizeBytes, entries] = [at, 0, 0]
    }
    sizeBytes += length
    entries += entryCount
  }
  if (from < commands.length) yield from === 0 ? commands : commands.slice(from)
}
