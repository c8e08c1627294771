/**
 * After this manager's replica ("copy") of a state machine has served commands, writes a digest (a checksum) of their results to
 * the log. The other replicas compare it with their own results to detect divergence.
 */
import type { Clock } from '../../../base/clock.js'
import type { MachineOp } from '../../../protocol/store/resources/machine/ops.js'
import type { Store } from '../../../protocol/store/store.js'
import type { MachineCopy } from '../index.js'

export interface DigestDeps {
  readonly store: Pick<Store, 'view'>
  readonly clock: Clock
  name(): string
  submit(ops: readonly MachineOp[], options: { readonly by: string }): Promise<unknown>
}

/**
 * Commands within this interval share one digest. Those in the last interval before a crash have none, so they are not compared
 * on replay.
 */
const afterMs = 250

export class DigestWriter {
  readonly #deps: DigestDeps
  readonly #due = new Map<MachineCopy, () => void>()
  #isStopped = false

  constructor(deps: DigestDeps) {
    this.#deps = deps
  }

  /** Call after the copy has answered a proposal. */
  served(copy: MachineCopy): void {
    if (this.#isStopped || this.#due.has(copy)) return
    this.#due.set(
      copy,
      this.#deps.clock.after(afterMs, () => void this.#write(copy)),
    )
  }

  /** Writes what is due at once. Never rejects. */
  async flush(): Promise<void> {
    await Promise.all([...this.#due.keys()].map((copy) => this.#write(copy)))
  }

  stop(): void {
    this.#isStopped = true
    for (const cancel of this.#due.values()) cancel()
    this.#due.clear()
  }

  async #write(copy: MachineCopy): Promise<void> {
    const { submit, name } = this.#deps
    this.#due.get(copy)?.()
    this.#due.delete(copy)
    const digest = copy.nextDigest()
    if (digest === undefined) return
    try {
      await submit([{ op: 'machine.digest', name: copy.name, digest: { ...digest, by: name() } }], { by: 'leader' })
      // A digest that begins before the checkpoint is followed by one that a restarted copy can check.
      this.served(copy)
    } catch {
      // The digest after the next command includes these commands.
    }
  }
}
