/**
 * Helpers for the tests of off-site backups ("runs"): an in-memory object store, and a fake manager that streams the volumes that
 * a test specifies.
 */

import { SkeinError } from '../../../../../lib/base/errors.js'
import { systemClock } from '../../../../../lib/base/system.js'
import { releaseLevel } from '../../../../../lib/base/version.js'
import type { ObjectStore } from '../../../../../lib/features/backup/off-site/target.js'
import { type BackupRunDeps, writeRun } from '../../../../../lib/features/backup/off-site/write-run.js'
import { BackupPieceWriter } from '../../../../../lib/features/backup/pieces.js'
import type { ControlCaller } from '../../../../../lib/protocol/contract/control.js'
import type { GroupItem, RunBinding, RunPlan } from '../../../../../lib/protocol/contract/data/off-site.js'

export const key = { salt: Buffer.alloc(16, 1), key: Buffer.alloc(32, 2) }
export const state = new BackupPieceWriter(key.key, new Uint8Array()).write(Buffer.from('the state'), 'last')

export function memoryTarget(objects = new Map<string, Buffer>()): ObjectStore & { readonly objects: Map<string, Buffer> } {
  return {
    url: 'memory:',
    objects,
    put: async (key, parts) => void objects.set(key, Buffer.concat(parts)),
    get: async (key) => objects.get(key),
    delete: async (key) => void objects.delete(key),
    list: async (prefix) =>
      [...objects].flatMap(([key, { length }]) => (key.startsWith(prefix) ? { key, sizeBytes: length, modifiedAtMs: 0 } : [])),
  }
}

/** Describes a volume for the backup plan. `team/name` is a volume in the namespace `team`. */
export function bindingOf(binding: string): RunBinding {
  const [name = '', namespace] = binding.split('/').reverse()
  return { binding, name, ...(namespace && { namespace }), kind: 'volume', nodeName: 'the-node', services: ['the-service'] }
}

/** The messages with which a manager streams one volume. */
export function* groupOf(name: string, bytes: Uint8Array): Generator<GroupItem> {
  yield { type: 'group', bindings: [bindingOf(name)] }
  for (let at = 0; at < bytes.length; at += 1_000_003) yield { type: 'data', bytes: bytes.subarray(at, at + 1_000_003) }
  yield { type: 'archived', binding: name, omissions: [] }
  yield { type: 'end' }
}

export function leaderIsLost(): SkeinError {
  return new SkeinError('ERR_SKEIN_NOT_LEADER', 'the leader has changed', { leader: undefined })
}

let wallMs = Date.UTC(2030, 0, 1)

interface Scenario extends Partial<Pick<BackupRunDeps, 'key' | 'signal' | 'clock' | 'onRetry'>> {
  /** By volume, its bytes or what the manager sends at each attempt. */
  readonly volumes?: Readonly<Record<string, Uint8Array | (() => Iterable<GroupItem> | AsyncIterable<GroupItem>)>>
  /** The volumes of the first plan, if they differ. */
  readonly before?: readonly string[]
  /** The volumes that are backed up by running a command. */
  readonly awaitingCommands?: readonly string[]
  readonly cluster?: string
  /** The cluster from whose backup this one was restored. */
  readonly origin?: string
}

/** Writes a backup with the real `writeRun`, without delays between retries. */
export function write(
  target: ObjectStore,
  { volumes = {}, before, awaitingCommands = [], cluster = 'aaaaaaaaaaaa', origin = cluster, ...deps }: Scenario = {},
) {
  const plans = [before ?? Object.keys(volumes), Object.keys(volumes)]
  const rest = { level: releaseLevel, awaitingCommands, withoutData: [], warnings: [], pauses: [], leftOut: [] }
  const caller = {
    call: async (): Promise<RunPlan> => ({
      cluster,
      origin,
      wallMs: wallMs++,
      bindings: plans.shift()?.map(bindingOf) ?? [],
      ...rest,
    }),
    async *stream(_method: string, { name }: { readonly name?: string }): AsyncGenerator<GroupItem | Uint8Array, void, void> {
      if (name === undefined) return yield state
      const volume = volumes[name]
      if (volume === undefined) throw new SkeinError('ERR_SKEIN_NOT_FOUND', 'gone', { kind: 'binding', ref: name })
      yield* typeof volume === 'function' ? volume() : groupOf(name, volume)
    },
  } as unknown as ControlCaller
  const clock = { ...systemClock, after: (_ms: number, action: () => void) => systemClock.after(0, action) }
  return writeRun({ caller, clock, target, key, signal: new AbortController().signal, ...deps })
}
