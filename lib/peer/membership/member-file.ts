/**
 * Saves the list of peers that the SWIM failure detector knows (its members) to a file, so that the peer knows them again after a
 * restart.
 */
import { readFile } from 'node:fs/promises'
import type { Clock } from '../../base/clock.js'
import { codeOf, messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { rename, writeFile } from '../../base/storage/queued-files.js'
import { decode, encode } from '../../base/wire/codec.js'
import { type MemberSnapshot, readSnapshot, type SwimEvent } from '../../overlay/swim/index.js'

export interface MemberFileDeps {
  readonly clock: Clock
  readonly logger: Logger
  /** The current member list. */
  snapshot(): MemberSnapshot
  /** Rejects if the directory no longer belongs to this peer. */
  readonly checkDir?: (() => Promise<void>) | undefined
  /** Defaults to an atomic write with mode 0600. */
  readonly write?: (file: string, bytes: Uint8Array) => Promise<void>
}

/** Minimum delay before a change is written. If a crash loses the change, the managers send it again. */
const writeDelayMs = 1_000
/** The pause between writes grows with the member count: 10,000 members take several megabytes. */
const pauseMs = 5_000
const pausePerMemberMs = 1
/** A member costs some hundred bytes. */
const snapshotBytesMax = 64 * 1024 * 1024

/** Events that do not affect the saved list. */
const transientEvents: ReadonlySet<SwimEvent['type']> = new Set(['suspect', 'degraded'])

/** Writes in the background, one write at a time, so that a slow disk blocks nothing. */
export class MemberFile {
  readonly #file: string
  readonly #deps: MemberFileDeps
  #isDirty = false
  #hasFailed = false
  #isStopped = false
  #nextAtMs = 0
  #cancel: (() => void) | undefined
  #writing: Promise<void> | undefined
  #stopped: Promise<void> | undefined

  constructor(file: string, deps: MemberFileDeps) {
    this.#file = file
    this.#deps = deps
  }

  /** Schedules a write unless the event is transient. */
  onEvent(type: SwimEvent['type']): void {
    if (!transientEvents.has(type)) this.changed()
  }

  changed(): void {
    this.#isDirty = true
    this.#scheduleWrite()
  }

  /** Writes the final state. Idempotent. */
  stop(): Promise<void> {
    this.#stopped ??= this.#end(this.#deps.snapshot())
    return this.#stopped
  }

  async #end(last: MemberSnapshot): Promise<void> {
    this.#isStopped = true
    this.#cancel?.()
    await this.#writing
    await this.#write(last)
  }

  #scheduleWrite(): void {
    if (!this.#isDirty || this.#isStopped || this.#cancel !== undefined || this.#writing !== undefined) return
    const { clock } = this.#deps
    this.#cancel = clock.after(Math.max(writeDelayMs, this.#nextAtMs - clock.now()), () => {
      this.#cancel = undefined
      this.#isDirty = false
      this.#writing = this.#write(this.#deps.snapshot()).finally(() => {
        this.#writing = undefined
        this.#scheduleWrite()
      })
    })
  }

  /** Never rejects. A failed write is logged once and retried after the pause. */
  async #write(snapshot: MemberSnapshot): Promise<void> {
    const { clock, logger, checkDir, write = writeFileAtomic } = this.#deps
    try {
      await checkDir?.()
      await write(this.#file, encode(snapshot))
      this.#hasFailed = false
    } catch (error) {
      this.#isDirty = true
      if (!this.#hasFailed) logger.warn({ file: this.#file, error: messageOf(error) }, 'the member list could not be saved')
      this.#hasFailed = true
    }
    this.#nextAtMs = clock.now() + pauseMs + pausePerMemberMs * snapshot.members.length
  }
}

/** The saved members. Undefined if the file is missing or unreadable; the managers then supply the list. */
export async function loadSavedMembers(file: string, logger: Logger): Promise<MemberSnapshot | undefined> {
  try {
    return readSnapshot(decode(await readFile(file), snapshotBytesMax))
  } catch (error) {
    const isMissing = codeOf(error) === 'ENOENT'
    if (!isMissing)
      logger.warn({ file, error: messageOf(error) }, 'the stored members are unreadable; the managers will resend them')
    return undefined
  }
}

async function writeFileAtomic(file: string, bytes: Uint8Array): Promise<void> {
  await writeFile(`${file}.tmp`, bytes, { mode: 0o600 })
  await rename(`${file}.tmp`, file)
}
