/** The reason codes and messages for a volume transfer (a move, snapshot or restore) that is waiting or has failed. */

/**
 * Why a transfer waits or has failed. `task` is a name such as `db.1`; `why` and `text` are for people to read. Later releases may
 * add codes.
 */
export type TransferReason =
  /** Other transfers of the same nodes go first. */
  | { readonly code: 'queued' }
  /** A node is unavailable, or the tasks may not stop now. */
  | { readonly code: 'blocked'; readonly why: string }
  | { readonly code: 'awaiting-task-exit'; readonly task: string }
  | { readonly code: 'awaiting-rollout'; readonly task: string }
  /** An incomplete snapshot has to be deleted first. */
  | { readonly code: 'awaiting-cleanup' }
  /** The operator has time to read a warning and cancel. */
  | { readonly code: 'grace-period'; readonly seconds: number; readonly cancelCommand: string }
  /** The client cannot reach a leader. `error` is the code of its last error. */
  | { readonly code: 'cluster-unavailable'; readonly error: string }
  | { readonly code: 'retrying'; readonly why: string }
  /** The data has arrived, and the task is not healthy yet. */
  | { readonly code: 'task-starting'; readonly task: string; readonly state: string }
  | { readonly code: 'task-blocked'; readonly task: string; readonly why: string }
  /** `data` is another volume or directory of the task, such as `volume logs`. */
  | { readonly code: 'task-lacks-data'; readonly task: string; readonly data: string }
  | { readonly code: 'task-failed'; readonly task: string; readonly nodeName: string; readonly why: string }
  | { readonly code: 'disk-full' | 'other'; readonly text: string }

const waitCodes: readonly TransferReason['code'][] = [
  'queued',
  'blocked',
  'awaiting-task-exit',
  'awaiting-rollout',
  'awaiting-cleanup',
  'grace-period',
]

/** True if the leader is deliberately holding the transfer back. It clears such a reason when the wait is over. */
export function isPlannedWait(reason: TransferReason | undefined): boolean {
  return reason !== undefined && waitCodes.includes(reason.code)
}

export function describeTransferReason(reason: TransferReason): string {
  switch (reason.code) {
    case 'queued':
      return 'waits for other transfers of its nodes'
    case 'blocked':
      return `waits: ${reason.why}`
    case 'awaiting-task-exit':
      return `waits for ${reason.task} to exit`
    case 'awaiting-rollout':
      return `waits for the rollout of ${reason.task}`
    case 'awaiting-cleanup':
      return 'waits for an incomplete snapshot to be deleted, to free disk space'
    case 'grace-period':
      return `waits ${reason.seconds} s after its warning; \`${reason.cancelCommand}\` cancels it`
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
