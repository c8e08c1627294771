/**
 * The rules for reusing containers in Compose mode, where a stopped container is started again by the next task with the same
 * slot (replica number) and key (a digest of the container's settings). The leader assigns the keys, and lists the keys and slots
 * to retain for each service. A container that cannot be reused is either removed or set aside: kept with its files, but never
 * started. Pure.
 */

import { isDeepStrictEqual } from 'node:util'
import type { SetAsideContainer } from '../../../../model/nodes/set-aside.js'
import type { ContainerRetention, KeyedTask } from '../../../../model/stacks/container-reuse.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import { parseTaskId, settledMs } from '../../../../model/tasks/task.js'
import type { Assigned } from '../../driver.js'
import type { ContainerRecord, RunHistory } from './records.js'

export const recreateAdvice =
  'its container was started again with its files; if a leftover file is the cause, and not an edited secret or config, `skein compose up -d --force-recreate` replaces it, and erases all files outside volumes'

/** The entry for a container's service in the leader's retention list. */
export interface RetentionListing {
  readonly retention: ContainerRetention | undefined
  /** The leader has removed the service. */
  readonly isDropped: boolean
  /** This is a session's first list. A manager that was restored from an older state may never have known the container. */
  readonly isFirst: boolean
}

/**
 * A container is removed only on evidence that the leader no longer wants it. `unknown` means that the leader may never have
 * known it.
 */
export function decideRemoval(record: ContainerRecord, listing: RetentionListing, node: string): 'keep' | 'remove' | 'unknown' {
  const { retention, isDropped, isFirst } = listing
  if (isDropped) return 'remove'
  if (record.setAside !== undefined || record.key === undefined) return 'keep'
  if (retention === undefined) return 'unknown'
  const slot = retention.slots.find((each) => each.slot === record.slot)
  // The slot or key is no longer listed. In a session's first list, that is evidence only if the service changed after the
  // container's last task was created.
  if (slot === undefined || !retention.keys.includes(record.key))
    return !isFirst || retention.changedAtMs > (record.taskAtMs ?? Number.POSITIVE_INFINITY) ? 'remove' : 'unknown'
  const { lastRun } = slot
  // A later task of the slot has run on another node. `generation` orders a slot's tasks.
  const hasMoved = lastRun && lastRun.node !== node && lastRun.generation > (parseTaskId(record.task)?.generation ?? 0)
  // A task that still runs here takes its slot back if the other one fails.
  return hasMoved && !keyedTaskOf(retention, record.task)?.isMeantToRun ? 'remove' : 'keep'
}

export function keyedTaskOf(retention: ContainerRetention | undefined, task: string): (KeyedTask & { slot: number }) | undefined {
  for (const { slot, tasks } of retention?.slots ?? []) {
    const found = tasks.find(({ id }) => id === task)
    if (found !== undefined) return { ...found, slot }
  }
  return undefined
}

/** Whether a task with this service, slot and key may have the container. */
export function canReuseContainer(
  record: ContainerRecord,
  { service, slot, key }: Pick<ContainerRecord, 'service' | 'slot' | 'key'>,
): boolean {
  if (record.isDiscarded || record.setAside !== undefined || key === undefined) return false
  return record.service === service && record.slot === slot && record.key === key
}

/**
 * Guesses from the spec whether the task is in Compose mode, which gives every container one of these health settings. Only the
 * leader knows the mode for certain.
 */
export function mayGetKey({ spec: { health, container, selfFenceAfterMs, attach } }: Assigned): boolean {
  const hasSetting = health?.reportOnly !== undefined || health?.disabled === true
  return hasSetting && container?.labels?.[stackLabel] !== undefined && selfFenceAfterMs === undefined && attach === undefined
}

/**
 * `exited`: by itself. `stopped`: by skein, or with its engine. `evicted`: killed for filling the disk. `refused`: the start
 * failed. `cancelled`: the start was not attempted.
 */
export type ContainerEndReason = 'exited' | 'stopped' | 'evicted' | 'refused' | 'cancelled'

export interface ContainerRun {
  readonly ending: ContainerEndReason
  readonly exitCode: number
  readonly lastedMs: number
}

export const noRuns: RunHistory = { failures: 0, hasWorked: false, hasCrashed: false }

/** The exit codes of SIGKILL and SIGTERM. Those come from outside, so they do not suggest a problem with the container's files. */
const killedCodes = [137, 143]

export function historyAfter(history: RunHistory, run: ContainerRun): RunHistory {
  if (run.ending === 'cancelled') return history
  if (isFailedRun(history, run)) return { ...history, failures: history.failures + 1 }
  return { failures: 0, hasWorked: true, hasCrashed: run.exitCode !== 0 }
}

/**
 * A run has failed if it could not start, or exited with an error within `settledMs`. After a crash, an early exit with 0 counts
 * too.
 */
export function isFailedRun({ hasCrashed }: RunHistory, { ending, exitCode, lastedMs }: ContainerRun): boolean {
  if (ending !== 'exited') return ending === 'refused'
  // Apache exits with 0 when it finds its PID file.
  return lastedMs < settledMs && !killedCodes.includes(exitCode) && (exitCode !== 0 || hasCrashed)
}

export interface ContainerStartInfo {
  /** The names of the container's volumes. Undefined if the engine no longer has the container. */
  readonly volumes: readonly string[] | undefined
  readonly wantedVolumes: readonly string[]
  /** The ids of the generic resources, such as GPUs, that the task has reserved. */
  readonly wantedIds: ContainerRecord['genericIds']
  /** After this many failed runs in a row, the container is no longer reused. Undefined for no limit. */
  readonly failuresMax: number | undefined
  /** The slot has set a failing container aside before. */
  readonly hasSetAside: boolean
}

/**
 * Decides whether a task may start the retained container. With any result but `reuse`, the task gets a new container, and the
 * old one is discarded or set aside for the reason returned.
 */
export function decideReuse(
  record: ContainerRecord,
  info: ContainerStartInfo,
): 'reuse' | 'discard' | SetAsideContainer['reason'] {
  const { volumes, wantedVolumes, wantedIds, failuresMax = Number.POSITIVE_INFINITY, hasSetAside } = info
  const { history = noRuns, genericIds = wantedIds } = record
  if (volumes === undefined) return 'missing'
  if (!wantedVolumes.every((name) => volumes.includes(name)) || !isDeepStrictEqual({ ...genericIds }, { ...wantedIds }))
    return 'changed'
  if (history.failures < failuresMax) return 'reuse'
  // An app that fails for another reason would fill the disk with containers that have never worked.
  return hasSetAside && !history.hasWorked ? 'discard' : 'failing'
}
