/**
 * The sending node's side of a volume move, snapshot or export. The receiver sends a list of the files that it has, and then
 * reads the changes in passes. A helper container (the "mover") reads the files. A pass's "stillness" is the required state of
 * the containers that write the data: `running`, `paused` or `stopped`.
 */
import { messageOf } from '../../../../base/errors.js'
import { changesIn, frameOf, framesOf, type MirrorChange, PermanentMirrorError } from '../../../files/mirror/changes.js'
import { tarOf } from '../../../files/mirror-to-tar.js'
import type { DataPlace, Stillness } from '../../engine-data.js'
import { ignoreStatuses } from '../engine.js'
import { dockerLabels } from '../labels.js'
import { containersAt, nameOf, requireVolumes, watchStoppedWriters } from './locations.js'
import { type DataSessionDeps, TransferSession } from './session.js'

/** The longest that tasks stay paused. After that they are resumed, and the pass fails. */
const pausedMaxMs = 60_000

export class OutgoingTransfer extends TransferSession {
  /** The address and access token with which the receiver calls this session. */
  readonly offer
  /** By pass. The leader sets it through `allow`; it is not taken from the reader, which may be a worker. */
  readonly #stillness = new Map<number, Stillness>()
  #pause: { readonly startMs: number; endMs?: number } | undefined

  constructor(deps: DataSessionDeps, locations: readonly DataPlace[]) {
    super(deps, locations, 'read', () => requireVolumes(deps.engine, locations))
    this.offer = this.offered({
      read: (params, signal) => this.#read(params, signal),
      write: (_params, inventory, signal) => this.#receiveInventory(inventory, signal),
    })
  }

  /** The duration of the latest pause, which may still be in progress. */
  get pausedMs(): number {
    return this.#pause === undefined ? 0 : Math.ceil((this.#pause.endMs ?? performance.now()) - this.#pause.startMs)
  }

  allow(pass: number, stillness: Stillness): void {
    this.#stillness.set(pass, stillness)
    // Start the mover now, in parallel with the receiver's.
    this.mover().catch(() => undefined)
  }

  /** Passes the receiver's file list to the mover. Resolves with the reason of a rejection, or with null. */
  async #receiveInventory(inventory: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<string | null> {
    try {
      for await (const _ of changesIn(this.run({ type: 'learn' }, signal, inventory)));
      return null
    } catch (error) {
      if (error instanceof PermanentMirrorError) return `${this.deps.nodeName()}: ${error.message}`
      throw this.broken(error)
    }
  }

  /**
   * Streams one pass, and pauses the writing containers meanwhile if its stillness says so. If the reader sends `have`, the pass
   * is an export, and its changes are sent as a tar archive.
   */
  async *#read(params: unknown, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const { pass = -1, have } = (params ?? {}) as { readonly pass?: number; readonly have?: unknown }
    const stillness = this.#stillness.get(pass)
    if (stillness === undefined) throw this.broken(new Error('the pass is not offered'))
    this.#stillness.delete(pass)
    const isExport = have instanceof Uint8Array
    const { engine, pauses } = this.deps
    const paused: string[] = []
    let resumeError: unknown
    let resumed: Promise<unknown> | undefined
    // Never rejects. One container that hangs must not keep the others paused.
    const resume = async (): Promise<void> => {
      const each = paused.splice(0).map((id) => pauses.resume(engine, id).catch((error: unknown) => (resumeError = error)))
      resumed = Promise.all([resumed, ...each])
      await resumed
      if (this.#pause !== undefined) this.#pause.endMs ??= performance.now()
    }
    let isOverdue = false
    let timer: NodeJS.Timeout | undefined
    // A reader that hangs never ends this generator.
    this.ended.addEventListener('abort', resume)
    try {
      await this.mover()
      const finalCheck = await this.#watchWriters(stillness)
      timer = setTimeout(() => {
        isOverdue = paused.length > 0
        void resume()
      }, pausedMaxMs).unref()
      for (const { Id } of stillness === 'paused' ? await this.#ownWriters() : []) {
        if (isOverdue || this.ended.aborted) throw new Error('the pause was cancelled')
        if (paused.length === 0) this.#pause = { startMs: performance.now() }
        paused.push(Id)
        await pauses.pause(engine, Id).catch(ignoreStatuses(404, 409))
      }
      await this.#rejectActiveWriters(stillness)
      // In a live export tasks may write meanwhile, so a database among the files gets a warning. Only the locations of a
      // snapshot have a `part`, and nothing writes those.
      const isLive = isExport && stillness === 'running' && this.places.some(({ part }) => part === undefined)
      // `isEarly` tells the mover that another pass may follow. `withExtents` lists the data ranges of sparse files, which tar
      // needs.
      const frames = this.run(
        {
          type: 'send',
          node: this.deps.nodeName(),
          isEarly: stillness === 'running' && !isExport,
          withExtents: isExport,
          isLive,
        },
        signal,
      )
      yield* isExport ? framesOf(tarOf(this.#withFinalWriterCheck(frames, finalCheck), have)) : frames
      if (isOverdue)
        throw new PermanentMirrorError(`the last pass took longer than the ${pausedMaxMs / 1000} s for which a task is paused`)
      if (!isExport) await finalCheck()
      await resume()
      if (resumeError !== undefined) throw resumeError
    } catch (cause) {
      await resume()
      // A task that stays paused matters more than whatever else went wrong, and another pass would succeed despite it.
      const error = resumeError === undefined ? cause : new PermanentMirrorError(messageOf(resumeError))
      if (!(error instanceof PermanentMirrorError)) throw this.broken(error)
      yield frameOf({ type: 'refusal', why: `${this.deps.nodeName()}: ${messageOf(error)}` })
    } finally {
      clearTimeout(timer)
      this.ended.removeEventListener('abort', resume)
      await resume()
    }
  }

  /** An export fails before its checksum is written, because a pipe's reader may keep the archive despite the failure. */
  async *#withFinalWriterCheck(frames: AsyncIterable<Uint8Array>, check: () => Promise<void>): AsyncGenerator<MirrorChange> {
    yield* changesIn(frames)
    await check()
  }

  /** Stops the data's users that run without a task. Returns the check that no container has written during the pass. */
  async #watchWriters(stillness: Stillness): Promise<() => Promise<void>> {
    await this.stopUnclaimedUsers()
    const findStarted = stillness === 'running' ? undefined : await watchStoppedWriters(this.deps.engine, this.places)
    return async () => {
      await this.#rejectActiveWriters(stillness)
      const started = await findStarted?.()
      if (started === undefined) return
      const message = `the container ${started} was started while its data was read`
      throw stillness === 'paused' ? new Error(message) : new PermanentMirrorError(message)
    }
  }

  async #ownWriters() {
    const writers = await containersAt(this.deps.engine, this.places, 'write')
    const { node, pauses } = this.deps
    return writers.filter(
      ({ Id, Labels, State }) => Labels?.[dockerLabels.node] === node && (State === 'running' || pauses.hasFault(Id)),
    )
  }

  /**
   * Throws if a container could write the data during this pass. It asks the engine, because the cluster state may not list every
   * container.
   */
  async #rejectActiveWriters(stillness: Stillness): Promise<void> {
    if (stillness === 'paused' && (await this.#ownWriters()).length > 0)
      throw new Error('a task has started during the last pass')
    const [writer] = stillness === 'stopped' ? await containersAt(this.deps.engine, this.places, 'write') : []
    if (writer !== undefined)
      throw new PermanentMirrorError(`the container ${nameOf(writer)} may still write the data; stop it first`)
  }
}
