/**
 * Creates a Raft peer's initial log, and aligns the state machine with the log at startup. The hard state is the stored term,
 * vote and commit index.
 */

import { join } from 'node:path'
import type { Clock } from '../../../base/clock.js'
import { SkeinError } from '../../../base/errors.js'
import type { AnySnapshot } from '../../../base/machines/snapshot-chunks.js'
import { setImmediate } from '../../../base/timers.js'
import { notifyListener } from '../../../base/user-code.js'
import {
  type ConfChange,
  type ConfState,
  type Entry,
  encodeConfChange,
  isConfChange,
  MemoryStorage,
  type RaftId,
  type Snapshot,
} from '../../core/index.js'
import { corruptFileError, type RaftDisk, type WalBatch, type WalContents } from '../../wal/index.js'
import { applyTo, type StateMachine } from '../state-machine.js'

/**
 * A cluster's log starts with one configuration change per initial member. Peers that join later learn the members from there.
 */
export function bootstrapBatch({
  voters,
  learners,
  votersOutgoing,
}: ConfState): WalBatch & { readonly entries: readonly Entry[] } {
  if (voters.length === 0 || votersOutgoing.length > 0) {
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'bootstrap: expected at least one voter and no change under way', {
      option: 'bootstrap',
      got: { voters, votersOutgoing },
    })
  }
  // `v` adds a voter, and `l` adds a learner, which does not vote.
  const members = [...voters.map((id) => ['v', id] as const), ...learners.map((id) => ['l', id] as const)]
  const entries = members.map(([type, nodeId]: readonly ['v' | 'l', RaftId], i) => ({
    ...encodeConfChange({ v1: true, changes: [{ type, nodeId }] }),
    term: 1,
    index: i + 1,
  }))
  return { entries, hardState: { term: 1, vote: 0, commit: entries.length } }
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION if a change adds this member as a new one, and it is a voter by its own `bootstrap` */
export function rejectSecondAddition(id: RaftId, { v1, changes: [change] }: ConfChange, { voters }: ConfState): void {
  if (v1 && change?.nodeId === id && change.type !== 'r' && voters.includes(id)) throw otherBootstrapError(id)
}

export function otherBootstrapError(id: RaftId, options?: ErrorOptions): SkeinError {
  const message =
    `bootstrap: member ${id} began with another list of members than its leader. Only the first members get bootstrap, all with the same list. ` +
    'Start a later member without bootstrap, under a new id and with an empty directory, and add it with addLearner'
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'bootstrap' }, options)
}

/** Writes the first entries of a new log. After a crash before the write, the log is still empty and is bootstrapped again. */
export async function beginLog(disk: RaftDisk, found: WalContents, bootstrap: ConfState | undefined): Promise<WalContents> {
  if (bootstrap === undefined || found.hardState !== undefined) return found
  const { entries, hardState } = bootstrapBatch(bootstrap)
  const batch = { entries, ...(hardState !== undefined && { hardState }) }
  await disk.append([batch])
  return { hardState, snapshot: undefined, entries }
}

/** Loads the log's contents into the core's in-memory storage. */
export function loadStorage({ hardState, snapshot, entries }: WalContents): MemoryStorage {
  return new MemoryStorage({
    entries,
    ...(hardState !== undefined && { hardState }),
    ...(snapshot !== undefined && { snapshot: coreSnapshot(snapshot) }),
  })
}

/** A snapshot without data, as the core and its messages use it. The contents are transferred separately. */
export function coreSnapshot({ index, term, confState }: Omit<Snapshot, 'data'>): Snapshot {
  return { index, term, confState, data: new Uint8Array(0) }
}

/** The log of a raft directory that was either opened or inspected read-only. */
export interface FoundLog {
  readonly dir: string
  readonly contents: WalContents
  readonly disk: Pick<RaftDisk, 'readSnapshot'>
}

/**
 * Restores the snapshot if the state machine is older. A machine that lives in memory may have a `reachedIndex`, which it had
 * applied before the restart; the committed entries are then applied too. Rejects a machine that is ahead of the log.
 * @throws {SkeinError} ERR_SKEIN_CORRUPT, ERR_SKEIN_STORAGE, or what the machine's `restore` and `apply` throw
 */
export async function alignMachine(
  machine: StateMachine<AnySnapshot>,
  { dir, contents, disk }: FoundLog,
  clock: Pick<Clock, 'now'>,
): Promise<void> {
  const { hardState, snapshot, entries } = contents
  const lastIndex = entries.at(-1)?.index ?? snapshot?.index ?? 0
  const { reachedIndex } = machine
  const knownIndex = Math.max(machine.appliedIndex, reachedIndex ?? 0)
  if (knownIndex > lastIndex) {
    throw corruptFileError(
      join(dir, 'log'),
      undefined,
      `the state machine has applied entry ${knownIndex}, but the log ends at ${lastIndex}: entries are missing`,
    )
  }
  if (snapshot !== undefined && machine.appliedIndex < snapshot.index) {
    await machine.restore(disk.readSnapshot(snapshot), { index: snapshot.index, term: snapshot.term })
  }
  if (reachedIndex === undefined) return
  // Applied entries are committed, even if the stored commit index is lower.
  const lastCommitted = Math.max(reachedIndex, hardState?.commit ?? 0)
  const due = entries.filter(({ index }) => index > machine.appliedIndex && index <= lastCommitted)
  await applyAll(machine, due, clock)
}

/** Applying yields to the event loop after this long. */
const sliceMs = 8

async function applyAll(machine: StateMachine<AnySnapshot>, entries: readonly Entry[], clock: Pick<Clock, 'now'>): Promise<void> {
  const last = entries.at(-1)
  let untilMs = clock.now() + sliceMs
  for (const entry of entries) {
    const { index, term, data } = entry
    if (!isConfChange(entry) && data.length > 0) applyTo(machine, data, { index, term })
    if (entry !== last && clock.now() < untilMs) continue
    notifyListener('stateMachine.applied', () => machine.applied(index))
    await setImmediate()
    untilMs = clock.now() + sliceMs
  }
}
