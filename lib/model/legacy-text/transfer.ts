/** The `reason` of a transfer as release 0.6.0 writes it. The log stores this form, so never reword it. Pure. */

import type { Transfer } from '../data/transfer.js'
import type { TransferReason } from '../reasons/transfer.js'

export const legacyDiskFull = 'the disk is full; free some space there'

type Form = readonly [RegExp, (first: string, second: string, third: string) => TransferReason]

const activeForms: readonly Form[] = [
  [/^waits for other transfers of its nodes$/, () => ({ code: 'queued' })],
  [/^waits: (.*)$/s, (why) => ({ code: 'blocked', why })],
  [/^waits for (\S+) to end$/, (task) => ({ code: 'awaiting-task-exit', task })],
  [/^waits for the rollout of (\S+)$/, (task) => ({ code: 'awaiting-rollout', task })],
  [/^waits for the room that an incomplete copy takes$/, () => ({ code: 'awaiting-cleanup' })],
  [
    /^waits ([1-9]\d{0,8}) s after its warning; `(.*)` ends it$/s,
    (seconds, cancelCommand) => ({ code: 'grace-period', seconds: Number(seconds), cancelCommand }),
  ],
  [/^waits for the cluster: (\S+)$/, (error) => ({ code: 'cluster-unavailable', error })],
  [/^tries again: (.*)$/s, (why) => ({ code: 'retrying', why })],
  [/^([^\s:]+\.\d+) is (.*)$/s, (task, state) => ({ code: 'task-starting', task, state })],
  [/^([^\s:]+\.\d+): (.*)$/s, (task, why) => ({ code: 'task-blocked', task, why })],
  [/^(\S+) still waits for its (.*); restore or import that too$/s, (task, data) => ({ code: 'task-lacks-data', task, data })],
  [/^(\S+) failed on (\S+): (.*)$/s, (task, nodeName, why) => ({ code: 'task-failed', task, nodeName, why })],
]

/** Undefined if the transfer has no reason. */
export function transferReasonOf({ phase, reason: text }: Pick<Transfer, 'phase' | 'reason'>): TransferReason | undefined {
  if (text === '') return undefined
  // A failure may begin with the name of a node or a file, which can look like the name of a task.
  for (const [form, build] of phase === 'failed' || phase === 'cancelled' ? [] : activeForms) {
    const [whole, first = '', second = '', third = ''] = form.exec(text) ?? []
    if (whole !== undefined) return build(first, second, third)
  }
  return { code: saysDiskIsFull(text) ? 'disk-full' : 'other', text }
}

/** Nodes and their mover containers report a refusal only as text, in every release. */
export function saysDiskIsFull(why: string): boolean {
  return /the disk is full|no space left/.test(why)
}

export function legacyTransferText(reason: TransferReason): string {
  switch (reason.code) {
    case 'queued':
      return 'waits for other transfers of its nodes'
    case 'blocked':
      return `waits: ${reason.why}`
    case 'awaiting-task-exit':
      return `waits for ${reason.task} to end`
    case 'awaiting-rollout':
      return `waits for the rollout of ${reason.task}`
    case 'awaiting-cleanup':
      return 'waits for the room that an incomplete copy takes'
    case 'grace-period':
      return `waits ${reason.seconds} s after its warning; \`${reason.cancelCommand}\` ends it`
    case 'cluster-unavailable':
      return `waits for the cluster: ${reason.error}`
    case 'retrying':
      return `tries again: ${reason.why}`
    case 'task-starting':
      return `${reason.task} is ${reason.state}`
    case 'task-blocked':
      return `${reason.task}: ${reason.why}`
    case 'task-lacks-data':
      return `${reason.task} still waits for its ${reason.data}; restore or import that too`
    case 'task-failed':
      return `${reason.task} failed on ${reason.nodeName}: ${reason.why}`
    case 'disk-full':
    case 'other':
      return reason.text
  }
}

/** Whether a sender warns that it leaves extended attributes out. Nodes of 0.10.0 do so, and those without `node:ffi`. */
export function saysAttributesAreLost(warning: string): boolean {
  return /^(?:the ACLs or extended attributes of .*|ACLs and extended attributes) are not kept/s.test(warning)
}
