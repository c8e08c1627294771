/** Offline recovery from the permanent loss of a majority. Rewrites one surviving member's log so that it can continue alone. */

import { join } from 'node:path'
import { SkeinError } from '../base/errors.js'
import { warnOfUnknownOptions } from '../base/values/unknown-options.js'
import {
  type ConfChange,
  type ConfState,
  decodeConfChange,
  type Entry,
  encodeConfChange,
  isConfChange,
  RaftError,
  type RaftId,
} from './core/index.js'
import { changeConf, EMPTY_CONF } from './core/membership.js'
import { inspectLog, type LogItem, type LogReport, listLog, RaftDisk } from './wal/index.js'

/** Commands that a recovery from a lost quorum appends to the log. */
export interface RecoveryOptions {
  /** Encoded state machine commands to append after the membership changes. Default: none. */
  readonly commands?: readonly Uint8Array[] | undefined
}

/** What a recovery does to a log, and what it costs. */
export interface RecoveryPlan {
  /** The directory of the log. */
  readonly dir: string
  /** The group to which the log belongs. */
  readonly clusterId: string
  /** The surviving member. */
  readonly id: RaftId
  /** The configuration as of the last entry of this log. */
  readonly members: ConfState
  /** The members to remove. They must never run again, because a majority of them would form a second group. */
  readonly removed: readonly RaftId[]
  /** The last entry this log knows to be committed. */
  readonly commitIndex: number
  /** The last entry of this log. All entries up to it become committed, whether or not a majority ever stored them. */
  readonly lastIndex: number
  /** The term that begins with the recovery. */
  readonly term: number
  /** The entries that the recovery appends in `term`. */
  readonly entries: readonly Entry[]
}

/**
 * Reports what `recoverRaft` would do to the log under `dir`, without changing anything.
 * @throws {SkeinError} as `recoverRaft`
 */
export async function planRecovery(dir: string, options: RecoveryOptions = {}): Promise<RecoveryPlan> {
  warnOfUnknownOptions('planRecovery', options, ['commands'])
  const { commands = [] } = options
  const report = await inspectLog(dir)
  rejectDamaged(report)
  const { header } = report.segments[0] ?? {}
  if (header === undefined || report.hardState === undefined) throw nothingToRecover(dir, 'there is no raft log')
  const { nodeId: id, clusterId } = header
  const items = await listLog(dir)
  const { hardState, lastIndex } = report
  const members = confAt(lastIndex, items, report.snapshot?.index ?? 0)
  // An uncommitted change may never have taken effect, so this member may still depend on the members that the change removes.
  const known = confAt(hardState.commit, items, report.snapshot?.index ?? 0)
  const changes = changesToStayAlone(id, members)
  if (changes === undefined) throw nothingToRecover(dir, `raft id ${id} is not a member of its group any more: it was removed`)
  const removed = [...new Set([...membersOf(known), ...membersOf(members)])].filter((member) => member !== id)
  if (removed.length === 0) throw nothingToRecover(dir, `raft id ${id} is the only member already`)
  const term = hardState.term + 1
  const normal = commands.map((data) => ({ type: 'EntryNormal' as const, data }))
  const entries = [...changes.map(encodeConfChange), ...normal].map((each, i) => ({ ...each, term, index: lastIndex + 1 + i }))
  return {
    dir,
    clusterId,
    id,
    members,
    removed: removed.sort((a, b) => a - b),
    commitIndex: hardState.commit,
    lastIndex,
    term,
    entries,
  }
}

/**
 * Makes the peer whose log is under `dir` the only member of its group, in one durable write. Use only after permanently losing a
 * majority. The other members must never be started again, and entries that only they stored are lost.
 *
 * Choose the log whose last entry has the highest term, then the highest index. All of its entries are kept. A second call is
 * refused because nothing is left to recover.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION (nothing to recover), ERR_SKEIN_CORRUPT (file, offset, remedy),
 * ERR_SKEIN_DIR_IN_USE, ERR_SKEIN_STORAGE
 * @see Ongaro 2014 §4.2.2 note on reconfiguring without a majority: unsafe, but sometimes the only option
 */
export async function recoverRaft(dir: string, options: RecoveryOptions = {}): Promise<RecoveryPlan> {
  warnOfUnknownOptions('recoverRaft', options, ['commands'])
  const plan = await planRecovery(dir, { commands: options.commands })
  const { id, clusterId, term, entries, lastIndex } = plan
  const { disk } = await RaftDisk.open({ dir, clusterId, nodeId: id })
  try {
    // A single record makes the recovery atomic. The self-vote replaces an election, in which no other peer could take part.
    await disk.append([{ entries, hardState: { term, vote: id, commit: lastIndex + entries.length } }])
  } finally {
    await disk.close()
  }
  return plan
}

function membersOf({ voters, votersOutgoing, learners, learnersNext }: ConfState): readonly RaftId[] {
  return [...voters, ...votersOutgoing, ...learners, ...learnersNext]
}

/** The configuration once every entry of the log up to `index` is applied. */
function confAt(index: number, items: readonly LogItem[], snapshotIndex: number): ConfState {
  let conf = EMPTY_CONF
  // If the log starts with a snapshot, start from the snapshot's configuration.
  for (const item of items) if (item.type === 'snapshot' && item.mark.index === snapshotIndex) conf = item.mark.confState
  const entries = items.flatMap((item) => (item.type === 'entry' && !item.replaced ? [item.entry] : []))
  const isApplied = (entry: Entry): boolean => entry.index > snapshotIndex && entry.index <= index
  const byIndex = new Map(entries.filter(isApplied).map((entry) => [entry.index, entry]))
  for (const entry of [...byIndex.values()].sort((a, b) => a.index - b.index)) {
    if (isConfChange(entry)) conf = confAfter(conf, entry)
  }
  return conf
}

/** Applies a change as a running peer does, ignoring an illegal change. */
function confAfter(conf: ConfState, entry: Entry): ConfState {
  try {
    return changeConf(conf, decodeConfChange(entry))
  } catch (error) {
    if (!(error instanceof RaftError) && !(error instanceof SkeinError)) throw error
    return conf
  }
}

/** A legal sequence of changes that leaves `id` as the only member; undefined if `id` is not a member. */
export function changesToStayAlone(id: RaftId, members: ConfState): readonly ConfChange[] | undefined {
  const { voters, votersOutgoing, learners, learnersNext } = members
  if (![...voters, ...votersOutgoing, ...learners].includes(id)) return undefined
  const changes: ConfChange[] = []
  // `v` makes the member a voter, and `r` removes it.
  const single = (type: 'v' | 'r', nodeId: RaftId): void => void changes.push({ v1: true, changes: [{ type, nodeId }] })
  if (votersOutgoing.length > 0) changes.push({ changes: [] }) // leaves the joint configuration
  if (!voters.includes(id)) single('v', id)
  for (const other of [...voters, ...learners, ...learnersNext]) if (other !== id) single('r', other)
  return changes
}

function rejectDamaged({ damage }: LogReport): void {
  const [first] = damage
  if (first === undefined) return
  const { file, offset, why, lost } = first
  throw new SkeinError(
    'ERR_SKEIN_CORRUPT',
    `${file}${offset === undefined ? '' : ` at offset ${offset}`}: ${why}; lost: ${lost}. Recover on another member's ` +
      'directory: what is lost here cannot be told from what never was. If no whole one is left, recover on a copy of a directory ' +
      'from before the damage: what was written after the copy is lost then',
    offset === undefined ? { file } : { file, offset },
  )
}

function nothingToRecover(dir: string, reason: string): SkeinError<'ERR_SKEIN_PRECONDITION'> {
  return new SkeinError('ERR_SKEIN_PRECONDITION', `${join(dir, 'log')}: nothing to recover: ${reason}`, {
    what: 'recover',
    reason: 'not-applicable',
  })
}
