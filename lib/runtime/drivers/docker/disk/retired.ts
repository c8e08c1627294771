/**
 * Deletes retired volumes when the engine's disk runs low, before any task has to be stopped. A retired volume is a replica's
 * former anonymous or image volume, which skein keeps for a while. The leader sends their names in advance, so deleting them
 * needs no leader.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { limitConcurrency } from '../../../../base/async/limit-concurrency.js'
import { mkdir, writeFile } from '../../../../base/storage/queued-files.js'
import type { Engine } from '../engine.js'
import { removeVolume } from '../volume-mounts.js'
import type { GuardDeps } from './guard.js'
import { diskSpaceAt } from './reserve.js'
import { isUnderPressure } from './rules.js'

interface RetiredDeps extends Pick<GuardDeps, 'logger' | 'root' | 'closing'> {
  readonly engine: Engine
  /** Keeps the list through a restart of the peer. */
  readonly dir: string | undefined
}

/** A check is one `statfs`. */
const checkIntervalMs = 1_000
const listFile = 'retired-volumes'

export class RetiredVolumes {
  readonly #deps: RetiredDeps
  readonly #serially = limitConcurrency(1)
  /** In the order of their deletion. No task gets any of them again, so an outdated list does no harm. */
  #names: readonly string[] | undefined
  #loop: Promise<void> | undefined

  constructor(deps: RetiredDeps) {
    this.#deps = deps
  }

  /** Resolves after `closing` has aborted. */
  get ended(): Promise<void> | undefined {
    return this.#loop
  }

  /** Loads the list that was saved before the restart. Never rejects. */
  async open(): Promise<void> {
    const { dir } = this.#deps
    const text = dir === undefined ? '' : await readFile(join(dir, listFile), 'utf8').catch(() => '')
    // A line that a full disk has cut short has no line end.
    if (this.#names === undefined) this.#watch(text.split('\n').slice(0, -1))
  }

  async record(names: readonly string[]): Promise<void> {
    const { dir } = this.#deps
    const hasChanged = names.join() !== this.#names?.join()
    this.#watch(names)
    if (dir === undefined || !hasChanged) return
    const write = async (): Promise<void> => {
      await mkdir(dir, { recursive: true, mode: 0o700 })
      await writeFile(join(dir, listFile), names.map((name) => `${name}\n`).join(''))
    }
    await write().catch(() => undefined) // the leader sends the list again after a restart
  }

  /** Deletes volumes until the disk has space, or none is left. Resolves with true if it has deleted any. Never rejects. */
  relieve(): Promise<boolean> {
    const { engine, logger, root, closing } = this.#deps
    return this.#serially(async () => {
      let hasDeleted = false
      for (const name of this.#names ?? []) {
        const space = await diskSpaceAt(root() ?? '')
        if (space === undefined || !isUnderPressure(space) || closing.aborted) break
        // The engine refuses a volume that a restore is reading.
        if (
          !(await removeVolume(engine, name, closing).then(
            () => true,
            () => false,
          ))
        )
          continue
        this.#names = this.#names?.filter((each) => each !== name)
        logger.warn({ volume: name, freeBytes: space.freeBytes }, 'deleted a retired volume to free disk space')
        hasDeleted = true
      }
      return hasDeleted
    })
  }

  #watch(names: readonly string[]): void {
    this.#names = names
    if (names.length > 0) this.#loop ??= this.#run()
  }

  async #run(): Promise<void> {
    const { closing: signal } = this.#deps
    while (!signal.aborted && this.#names?.length) {
      await this.relieve()
      await sleep(checkIntervalMs, undefined, { signal, ref: false }).catch(() => undefined) // aborted
    }
    this.#loop = undefined
  }
}
