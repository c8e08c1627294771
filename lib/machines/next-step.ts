/** Decides what a manager's copy of a machine does next. Pure. */
import type { Checkpoint, Machine } from '../model/machine.js'

export interface CopyState {
  /** The machine's id, and the log index that the app's object has reached. Undefined while the object is as the app made it. */
  readonly position: { readonly id: number; readonly index: number } | undefined
  /** Set after the app's code failed, with the id of the checkpoint at that time. */
  readonly failed: { readonly checkpoint: string | undefined } | undefined
}

export type Step =
  | { readonly type: 'restore'; readonly record: Machine; readonly checkpoint: Checkpoint }
  /** The object is sound at `index`, and the tail has later commands. */
  | { readonly type: 'apply'; readonly record: Machine; readonly index: number }
  /** The object is sound at `index`, and the tables have nothing newer. */
  | { readonly type: 'rest'; readonly index: number }
  /** Only another checkpoint can repair the object. */
  | { readonly type: 'halt'; readonly why: 'failed' | 'removed' }

/** @param version The log index that the tables have reached. */
export function nextStep({ position, failed }: CopyState, record: Machine | undefined, version: number): Step {
  // After a second promotion, the tables start empty and are behind the object.
  if (position !== undefined && version < position.index)
    return failed === undefined ? { type: 'rest', index: position.index } : { type: 'halt', why: 'failed' }
  const isSameMachine = position !== undefined && position.id === record?.id
  if (record?.checkpoint !== undefined) {
    const { checkpoint } = record
    const isNeeded = failed ? failed.checkpoint !== checkpoint.id : !isSameMachine || position.index < checkpoint.index
    if (isNeeded) return { type: 'restore', record, checkpoint }
  }
  if (failed !== undefined) return { type: 'halt', why: 'failed' }
  if (position !== undefined && !isSameMachine) return { type: 'halt', why: 'removed' }
  const index = position?.index ?? record?.id ?? 0
  return record !== undefined && index < record.lastIndex ? { type: 'apply', record, index } : { type: 'rest', index }
}
