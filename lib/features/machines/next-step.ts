/**
 * Decides what a manager's replica ("copy") of an app's state machine does next, by comparing it with the cluster state (the
 * "tables"). That state holds a checkpoint, and the tail of commands since then. Pure.
 */
import type { Checkpoint, MachineRecord } from '../../model/apps/machine.js'

export interface MachineCopyState {
  /** The machine's id, and the log index that the app's object has reached. Undefined while the object is as the app made it. */
  readonly position: { readonly id: number; readonly index: number } | undefined
  /** Set after the app's code failed, with the id of the checkpoint at that time. */
  readonly failed: { readonly checkpoint: string | undefined } | undefined
  /** The version of the object's code. Default 0, for code without one. */
  readonly version?: number
  /** True if this replica may replay commands that unversioned code applied, because no manager runs that code any more. */
  readonly mayAdopt?: boolean
  /**
   * Set if the object's results up to the log index `to` differ from those that were acknowledged. `isTolerated`: no manager has
   * a better replica, so this one serves until there is a checkpoint.
   */
  readonly diverged?: { readonly to: number; readonly isTolerated: boolean } | undefined
}

export type MachineCopyStep =
  | { readonly type: 'restore'; readonly record: MachineRecord; readonly checkpoint: Checkpoint }
  /** The app's object is valid at `index`, and the tail has later commands. */
  | { readonly type: 'apply'; readonly record: MachineRecord; readonly index: number }
  /** The object is valid at `index`, and there is nothing newer to apply. */
  | { readonly type: 'rest'; readonly index: number }
  /**
   * The object is valid at `index`. Older code applied the later commands, so it can advance only through a checkpoint from that
   * code. A diverged object also needs a checkpoint, and is valid at no index, which is given as -1.
   */
  | { readonly type: 'wait'; readonly record: MachineRecord; readonly index: number }
  /** Only another checkpoint can repair the object. */
  | { readonly type: 'halt'; readonly reason: 'failed' | 'removed' | 'outdated' }

/** @param version The log index that the tables have reached. */
export function nextStep(state: MachineCopyState, record: MachineRecord | undefined, version: number): MachineCopyStep {
  const { position, failed, version: own = 0, mayAdopt, diverged } = state
  const isWrong = diverged?.isTolerated === false
  // After a second promotion, the tables start empty and are behind the object.
  if (position !== undefined && version < position.index)
    return failed === undefined && !isWrong ? { type: 'rest', index: position.index } : { type: 'halt', reason: 'failed' }
  if (record !== undefined && newestVersion(record) > own) return { type: 'halt', reason: 'outdated' }
  const isSameMachine = position !== undefined && position.id === record?.id
  if (record?.checkpoint !== undefined) {
    const { checkpoint } = record
    const repairs = diverged !== undefined && checkpoint.index >= diverged.to
    const isNeeded = failed ? failed.checkpoint !== checkpoint.id : repairs || !isSameMachine || position.index < checkpoint.index
    if (isNeeded) return { type: 'restore', record, checkpoint }
  }
  if (failed !== undefined) return { type: 'halt', reason: 'failed' }
  if (position !== undefined && !isSameMachine) return { type: 'halt', reason: 'removed' }
  if (isWrong && record !== undefined) return { type: 'wait', record, index: -1 }
  // A machine's id is the log index at which it was created.
  const index = position?.index ?? record?.id ?? 0
  if (record === undefined || index >= record.lastIndex) return { type: 'rest', index }
  const mayReplay = (record.version ?? 0) === own || (record.version === undefined && mayAdopt === true)
  return { type: mayReplay ? 'apply' : 'wait', record, index }
}

/** The newest version that has shaped the state. */
export function newestVersion({ checkpoint, tailCommands, version = 0 }: MachineRecord): number {
  return Math.max(checkpoint?.version ?? 0, tailCommands > 0 ? version : 0)
}
