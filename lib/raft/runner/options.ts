import type { Clock } from '../../base/clock.js'
import { unexpectedOption } from '../../base/errors.js'
import type { AnySnapshot } from '../../base/machines/snapshot-chunks.js'
import type { Random } from '../../base/random.js'
import { type RequiredDefined, withoutUndefined } from '../../base/required-defined.js'
import { rejectAsync } from '../../base/user-code.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'
import type { ConfState, RaftId } from '../core/index.js'
import { MemoryFiles, nodeFiles, type WalFiles } from '../wal/index.js'
import type { StateMachine } from './state-machine.js'
import type { RaftTransport } from './wire/outbox.js'

/** The disk, transport, clock and state machine that a runner connects to the core. */
export interface RaftRunnerOptions {
  /**
   * This peer's Raft id: an integer from 1 to 2^48 - 1 that no peer has used before. A peer that has lost its disk must rejoin
   * under a new id.
   */
  readonly id: RaftId
  /** The same on all peers of a group. Frames and logs of another group are refused. */
  readonly clusterId: string
  /** Where log and snapshots live. Without it they live in memory: such a peer must not be started again under its id. */
  readonly dir?: string | undefined
  /** The first configuration, given to the very first peers only; ignored once there is a log. Others wait to be contacted. */
  readonly bootstrap?: ConfState | undefined
  /** Receives the committed commands. */
  readonly stateMachine: StateMachine<AnySnapshot>
  /** Makes one entry of each command. The entries of one call are appended together, or not at all. @internal */
  readonly entriesOf?: ((commands: Uint8Array[]) => Uint8Array[]) | undefined
  /** The state machine applies a command with a request id only once, so errors may advise a retry. @internal */
  readonly deduplicates?: boolean | undefined
  /**
   * A change that adds a member uses the `v1` format, which every release reads. A member that already counts itself as a voter
   * then knows that its `bootstrap` list was wrong, and does not take the change for its demotion. @internal
   */
  readonly marksNewMembers?: boolean | undefined
  /** Carries frames and snapshots to the other peers. */
  readonly transport: RaftTransport
  /** The source of time and timers. */
  readonly clock: Clock
  /** Spreads the election timeouts. */
  readonly random: Random
  /** Milliseconds per tick, which is also the time between heartbeats. Default 100. */
  readonly tickMs?: number | undefined
  /**
   * Ticks without a leader before asking for votes, from 3. Followers take turns from tick n + 1; if that fails, each wait is
   * drawn from [n, 2n). Default 10.
   */
  readonly electionTicks?: number | undefined
  /** An idle group wakes less often: see IdlePace. Not for use with `leaseReads`. Default false. @internal */
  readonly restsWhenIdle?: boolean | undefined
  /** A sole voter keeps each write on two disks: see StandbyWait. Default false. @internal */
  readonly waitsForStandby?: boolean | undefined
  /**
   * Maximum entries applied between snapshots. Default 10,000. Each interval is drawn from 75% to 100% of this value, so that
   * peers do not snapshot at the same entry. A state over 1 MiB waits until the log has grown by an eighth of the state's size or
   * by `snapshotEveryBytes`. While a snapshot is being sent, new ones are postponed as long as memory allows.
   */
  readonly snapshotEveryEntries?: number | undefined
  /**
   * A lower entry count that triggers a snapshot once the last one is 2 s old, or 2 s for each MiB of state. This shortens the
   * replay at the next start, and takes at most 2% of a peer's time. Default: none.
   */
  readonly snapshotEarlyEntries?: number | undefined
  /** Bytes of entries applied between snapshots, if that comes first. Default 64 MiB. */
  readonly snapshotEveryBytes?: number | undefined
  /**
   * Called when a snapshot fails for another reason than the last one. With `to`, the leader cannot send its snapshot to that member,
   * and keeps trying. Default: a process warning.
   */
  readonly onSnapshotFailed?: ((reason: string, to?: RaftId) => void) | undefined
  /** Total send rate of snapshots in bytes per second, limited to leave capacity for heartbeats and writes. Default 16 MiB. */
  readonly snapshotBytesPerSecond?: number | undefined
  /** Entries kept in memory from before a snapshot, up to 16 MiB, so that a slightly lagging peer can catch up. Default 2,000. */
  readonly trailingEntries?: number | undefined
  /** Bytes of one proposal; more is refused with ERR_SKEIN_TOO_LARGE. Default 1.5 MiB. */
  readonly maxEntryBytes?: number | undefined
  /** Proposals waiting for their result; more are refused with ERR_SKEIN_BUSY. Default 10,000. */
  readonly maxPendingProposals?: number | undefined
  /** Bytes of proposals not yet applied; more are refused with ERR_SKEIN_BUSY. Default 8 MiB. */
  readonly maxUncommittedBytes?: number | undefined
  /** Reads waiting for confirmation; more are refused with ERR_SKEIN_BUSY. Default 10,000. */
  readonly maxPendingReads?: number | undefined
  /**
   * Enables lease reads. Followers promise not to vote for another peer for electionTicks - 2 ticks, and the leader serves reads
   * locally for 90% of that time. Peers also abstain for electionTicks ticks after starting. The cost is that a dead leader is
   * detected only by timeout.
   *
   * Promises travel in heartbeat responses, so peers with and without this option can be mixed. Only peers with it count towards
   * a lease. To disable the option, keep the peer stopped for an election timeout. Default false.
   */
  readonly leaseReads?: boolean | undefined
  /** Bytes after which the log starts a new file, as it does after 1,024 writes. Default 64 MiB. */
  readonly segmentBytes?: number | undefined
  /** The disk; for tests and simulations. Default: node:fs, or memory without `dir`. */
  readonly files?: WalFiles | undefined
}

export type ResolvedRunnerOptions = RequiredDefined<Omit<RaftRunnerOptions, 'bootstrap' | 'dir'>> & {
  readonly dir: string
  readonly bootstrap: ConfState | undefined
}

/**
 * @param call The public function that received the options. `own` lists those that it has read itself.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION naming the option
 */
export function resolveRunnerOptions(
  options: RaftRunnerOptions,
  call = 'RaftRunner.open',
  own: readonly string[] = [],
): ResolvedRunnerOptions {
  const defaults = {
    tickMs: 100,
    electionTicks: 10,
    restsWhenIdle: false,
    waitsForStandby: false,
    deduplicates: false,
    marksNewMembers: false,
    onSnapshotFailed: (reason: string, to?: RaftId) => {
      const what = to === undefined ? 'failed, so the log keeps growing' : `cannot be sent to member ${to}, which stays behind`
      process.emitWarning(`a Raft snapshot ${what}: ${reason}`, 'SkeinWarning')
    },
    snapshotEveryEntries: 10_000,
    snapshotEarlyEntries: 1e9,
    snapshotEveryBytes: 64 * 1024 * 1024,
    snapshotBytesPerSecond: 16 * 1024 * 1024,
    trailingEntries: 2_000,
    maxEntryBytes: 1.5 * 1024 * 1024,
    maxPendingProposals: 10_000,
    maxUncommittedBytes: 8 * 1024 * 1024,
    maxPendingReads: 10_000,
    leaseReads: false,
    entriesOf: (commands: Uint8Array[]) => commands,
    segmentBytes: 64 * 1024 * 1024,
    files: options.dir === undefined ? new MemoryFiles() : nodeFiles,
    bootstrap: undefined,
  }
  const internal = ['entriesOf', 'restsWhenIdle', 'waitsForStandby', 'deduplicates', 'marksNewMembers']
  const known = ['id', 'clusterId', 'dir', 'stateMachine', 'transport', 'clock', 'random', ...own, ...Object.keys(defaults)]
  warnOfUnknownOptions(call, options, known.filter((name) => !internal.includes(name)) as (keyof RaftRunnerOptions)[], {
    ignored: internal,
    harm: { dir: 'the log is kept in memory, and confirmed writes are lost at a restart' },
  })
  const resolved = { ...defaults, ...withoutUndefined(options), dir: options.dir === undefined ? '/memory' : options.dir }
  checkInteger(resolved, 'id', 1, 2 ** 48 - 1)
  checkInteger(resolved, 'tickMs', 1, 60_000)
  checkInteger(resolved, 'electionTicks', 3, 10_000)
  checkInteger(resolved, 'snapshotEveryEntries', 1, 1e9)
  checkInteger(resolved, 'snapshotEarlyEntries', 1, 1e9)
  checkInteger(resolved, 'snapshotEveryBytes', 1, 2 ** 40)
  checkInteger(resolved, 'snapshotBytesPerSecond', 1, 2 ** 40)
  checkInteger(resolved, 'trailingEntries', 0, 1e9)
  checkInteger(resolved, 'maxEntryBytes', 1, 8 * 1024 * 1024)
  checkInteger(resolved, 'maxPendingProposals', 1, 1e7)
  checkInteger(resolved, 'maxUncommittedBytes', 1, 2 ** 40)
  checkInteger(resolved, 'maxPendingReads', 1, 1e7)
  checkInteger(resolved, 'segmentBytes', 1, 2 ** 40)
  for (const flag of ['leaseReads', 'restsWhenIdle', 'waitsForStandby', 'deduplicates', 'marksNewMembers'] as const)
    if (typeof resolved[flag] !== 'boolean') throw unexpectedOption(flag, resolved[flag], 'true or false')
  if (typeof resolved.clusterId !== 'string' || !/^[\w-]{1,19}$/.test(resolved.clusterId)) {
    throw unexpectedOption('clusterId', resolved.clusterId, '1 to 19 characters of [0-9A-Za-z_-]')
  }
  if (typeof resolved.dir !== 'string' || resolved.dir === '')
    throw unexpectedOption('dir', resolved.dir, 'the path of a directory')
  if (typeof resolved.random !== 'function')
    throw unexpectedOption('random', resolved.random, 'a function giving numbers in [0, 1)')
  for (const hook of ['entriesOf', 'onSnapshotFailed'] as const)
    if (typeof resolved[hook] !== 'function') throw unexpectedOption(hook, resolved[hook], 'a function')
  for (const [name, methods] of Object.entries(requiredMethods))
    checkMethods(resolved, name as keyof typeof requiredMethods, methods)
  rejectAsync('clock', resolved.clock, ['now', 'wallMs', 'after', 'every'])
  rejectAsync('options', resolved, ['random'])
  return Object.freeze(resolved)
}

/** The methods that each object-valued option must have. */
const requiredMethods = {
  stateMachine: ['apply', 'applied', 'snapshot', 'restore'],
  transport: ['send'],
  clock: ['now', 'after', 'every'],
  files: ['makeDir', 'list', 'create', 'open', 'rename', 'remove', 'syncDir'],
} as const satisfies Partial<Record<keyof RaftRunnerOptions, readonly string[]>>

function checkMethods(options: object, name: keyof typeof requiredMethods, methods: readonly string[]): void {
  const got = (options as Readonly<Record<string, unknown>>)[name]
  const has = typeof got === 'object' && got !== null ? (got as Readonly<Record<string, unknown>>) : {}
  const missing = methods.find((method) => typeof has[method] !== 'function')
  if (missing !== undefined) throw unexpectedOption(name, got, `an object with a function ${missing}`)
}

function checkInteger(options: object, name: keyof RaftRunnerOptions, from: number, to: number): void {
  const got: unknown = (options as Readonly<Record<string, unknown>>)[name]
  if (typeof got === 'number' && Number.isSafeInteger(got) && got >= from && got <= to) return
  throw unexpectedOption(name, got, `a whole number from ${from} to ${to}`)
}
