/**
 * The receiving node's side of a volume move, snapshot or restore. It first sends the sender a list of the files that it already
 * has, and then receives only the changes, in passes that the leader orders. A helper container (the "mover") writes the files as
 * root.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '../../../../base/errors.js'
import { withFailedNode } from '../../../../model/legacy-text/errors.js'
import { changesIn, PermanentMirrorError } from '../../../files/mirror/changes.js'
import type { DataCalls, DataPlace, PassReport } from '../../engine-data.js'
import { containersAt, createVolumes, nameOf, watchStoppedWriters } from './locations.js'
import { type DataSessionDeps, TransferSession } from './session.js'

type Order = DataCalls['startPass'][0]

export class IncomingTransfer extends TransferSession {
  readonly #passes = new Map<number, PassReport>()
  #queueTail: Promise<void> = Promise.resolve()
  #current: PassReport = { doneBytes: 0, totalBytes: 0 }
  /** The ticket of the sending session that has received this side's file list. */
  #listSentTo: string | undefined

  constructor(deps: DataSessionDeps, id: string, locations: readonly DataPlace[]) {
    super(deps, locations, 'write', () => createVolumes(deps.engine, deps.cluster, id, locations))
  }

  /** Queues a pass. One that an earlier leader began continues, and the new pass then has little to do. */
  start(order: Order): void {
    this.#queueTail = this.#queueTail.then(async () => {
      const outcome = await this.#pass(order).catch(async (error: unknown) => {
        await this.close()
        // This is the text of Node and Docker for ENOSPC.
        const isFinal = error instanceof PermanentMirrorError || /no space left/.test(messageOf(error))
        return {
          failure: {
            why: withFailedNode(messageOf(error), this.deps.nodeName()),
            isFinal,
          },
        }
      })
      this.#passes.clear()
      this.#passes.set(order.pass, { ...this.#current, ...outcome })
    })
  }

  async read(pass: number): Promise<PassReport> {
    this.touch()
    await Promise.race([this.#queueTail, sleep(1_000, undefined, { ref: false })])
    return this.#passes.get(pass) ?? this.#current
  }

  /**
   * Runs one pass. `from` is the sender's address with its access token (`ticket`). With `seals`, checksums are written at the
   * end, which completes a snapshot.
   */
  async #pass({ id, pass, from, bytesMax, seals }: Order): Promise<Partial<PassReport>> {
    const { host, engine } = this.deps
    // Ask the current leader, because the order may have come from a former one.
    if (!(await host.confirm(id, pass, this.ended))) return { failure: { why: 'the pass is no longer wanted', isFinal: false } }
    await this.stopUnclaimedUsers()
    const findStarted = await watchStoppedWriters(engine, this.places)
    const [user] = (await containersAt(engine, this.places, 'any')).filter((each) => !nameOf(each).startsWith('skein-mover-'))
    if (user !== undefined)
      throw new PermanentMirrorError(
        `the container ${nameOf(user)} uses the data's place on ${this.deps.nodeName()}; stop it first`,
      )
    await this.mover()
    if (this.#listSentTo !== from.ticket) {
      const rejection = await host.write(from, null, this.run({ type: 'list' }), this.ended)
      if (typeof rejection === 'string') throw new PermanentMirrorError(rejection)
      this.#listSentTo = from.ticket
    }
    const outcome: { changedBytes: number; warning?: string } = { changedBytes: 0 }
    for await (const change of changesIn(
      this.run({ type: 'receive', bytesMax }, this.ended, host.read(from, { pass }, this.ended)),
    )) {
      // Report progress only for the first pass.
      if (change.type === 'progress' && this.#passes.size === 0)
        this.#current = { doneBytes: change.doneBytes, totalBytes: Math.max(change.doneBytes, change.totalBytes) }
      if (change.type === 'warning') outcome.warning = change.text
      if (change.type !== 'end') continue
      this.#current = { doneBytes: change.totalBytes, totalBytes: change.totalBytes }
      outcome.changedBytes = change.changedBytes
    }
    const started = await findStarted()
    // The leader repeats the pass, which undoes the container's writes.
    if (started !== undefined) throw new Error(`the container ${started} was started while its data was written`)
    // The sender has resumed its tasks by now.
    if (seals) for await (const _ of changesIn(this.run({ type: 'seal' })));
    return outcome
  }
}
