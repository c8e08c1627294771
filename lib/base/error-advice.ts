/** Whether a program should retry an error. `docs/reference/errors.md` is generated from this. */
import type { ErrorCode, ErrorDetail } from './errors.js'
import { retryClassOfCode } from './retry.js'

/**
 * `yes` and `same id` apply to the codes that `retry.ts` lists as retryable. `same id` means that the retry must reuse the
 * request id. `later` means that the cause is usually temporary, but lasts longer than one call.
 */
export type RetryAdvice = 'yes' | 'same id' | 'later' | 'no'

type CodeWithReason = 'ERR_SKEIN_PRECONDITION' | 'ERR_SKEIN_PORT_IN_USE' | 'ERR_SKEIN_OTHER_CLUSTER' | 'ERR_SKEIN_CONF_CHANGE'
type Reasons<Code extends CodeWithReason> = Record<
  NonNullable<ErrorDetail[Code]['reason']>,
  readonly [RetryAdvice, meaning: string]
>

export const reasonsByCode: { readonly [Code in CodeWithReason]: Reasons<Code> } = {
  ERR_SKEIN_PRECONDITION: {
    starting: ['later', 'The cluster or the node is still starting.'],
    'in-progress': ['later', 'Another operation on the object has not finished.'],
    interrupted: ['later', 'An upload, a build or a transfer lost its connection or part of its data.'],
    changed: ['later', 'The source or the object changed during the call.'],
    held: ['later', 'Another process holds the lock.'],
    'build-limit': ['later', 'The node has reached its limit of concurrent builds.'],
    'task-not-running': ['later', 'The task is not running, or its node is down.'],
    'machine-not-ready': ['later', 'The state machine is catching up, or has changed during the call.'],
    'name-held': ['later', 'A node with this name may still be running. If it is, choose another name.'],
    'upgrade-required': ['no', 'A node, or the feature level, is too old. Upgrade first.'],
    unsupported: ['no', 'The runtime, the driver, the engine or the state machine lacks this ability.'],
    misconfigured: ['no', 'The options or the setup contradict each other.'],
    'not-applicable': ['no', 'The operation does not apply to this object in its current state.'],
    superseded: ['no', 'Another call has undone or replaced this change.'],
    'service-stopped': ['no', 'The service `name` is stopped. Start it, or deploy with `start`.'],
    'in-use': [
      'no',
      'The object is in use. For a secret, config or network, `name` is the object and `holder` lists the services that use it.',
    ],
    'not-empty': ['no', 'The namespace or directory is not empty.'],
    'quorum-at-risk': ['no', 'The change would leave the cluster without a majority of managers.'],
    'availability-at-risk': [
      'no',
      'The change would take a service below `availability.minRunning`, or leave clustered software without a majority.',
    ],
    stranded: ['no', 'A drain or a change of labels would stop a task that no other node can run. `force` allows that.'],
    'data-left': [
      'no',
      'A drain, a move, or a change of labels or constraints would start a task on another node without its files. The message says how to allow that.',
    ],
    'no-capacity': ['no', 'A `start-first` update would stop the service, because no node has capacity for a second task.'],
    'variable-unset': ['no', 'The variable `name` is not set, which would empty a value that a running service has.'],
    'node-active': ['no', 'The node is still running, or is the leader.'],
    'node-unavailable': ['no', 'The node is down, or accepts no connections.'],
    'node-not-removed': ['no', 'The peer has stopped, but its node may still be listed. Remove the node.'],
    'no-rollout': ['no', 'The service has no rollout or canary to act on.'],
    'no-rollback': ['no', 'There is no earlier version that can be restored, or it was restored already.'],
    'access-rules': ['no', 'The deploy would undo an access rule that is in no stack file. Add it, or set `revertAccessRules`.'],
    'build-failed': ['no', 'The image build failed. See its output.'],
    'engine-failed': ['no', 'No container engine is available, or it reported an error.'],
    'image-unavailable': ['no', 'The image cannot be found or read.'],
    'wrong-platform': ['no', 'The image is built for another platform.'],
    'credentials-rejected': ['no', 'The registry rejected the user name or the password.'],
    'data-unavailable': ['no', 'The data is missing, incomplete, or only on nodes that are down.'],
    'data-would-be-hidden': [
      'no',
      "The stack's mode or move would separate tasks from their data. The message says how to move it.",
    ],
    'transfer-refused': ['no', 'The volume cannot be moved, copied or restored as requested.'],
    'transfer-failed': ['no', 'A move, snapshot, export or restore failed or was cancelled.'],
    'backup-incomplete': ['no', 'The backup is missing a volume or other data.'],
    'certificate-failed': ['no', 'The certificate could not be ordered.'],
    'webhook-failed': ['no', 'The webhook did not accept the test.'],
    'task-access-failed': ['no', 'The driver could not run a command in the task, or read its statistics.'],
    'machine-unavailable': ['no', 'The state machine was removed, or no manager has a working instance of this version.'],
    'wrong-value': ['no', 'The stored value does not have the form that the method needs.'],
    'commit-refused': ['no', "A check or write of the job's commit was rejected."],
    'result-lost': ['no', 'The job completed, but its result was not stored.'],
  },
  ERR_SKEIN_PORT_IN_USE: {
    'address-taken': ['no', 'Another process listens on the address.'],
    'port-taken': ['no', 'Another service or namespace has the published port.'],
    'host-taken': ['no', "Another service or namespace has the route's host, or its host and path."],
    'no-free-port': ['no', 'Every port of the range is in use.'],
  },
  ERR_SKEIN_OTHER_CLUSTER: {
    directory: ['no', 'The data directory or its log belongs to another cluster.'],
    peer: ['no', 'The other end identified itself as part of another cluster.'],
    unrecognized: ['no', 'The other end does not recognize this cluster or access key. Workers do not accept access keys.'],
  },
  ERR_SKEIN_CONF_CHANGE: {
    'in-progress': ['later', 'Another membership change has not finished.'],
    'catching-up': ['later', 'The learner has not caught up yet.'],
    'quorum-at-risk': ['no', 'Too few responsive voters would remain.'],
    invalid: ['no', 'The change does not apply to this configuration.'],
  },
}

const transientCodes: readonly ErrorCode[] = ['ERR_SKEIN_SESSION_INVALID', 'ERR_SKEIN_LEASE_LOST']

export function adviceOf(code: ErrorCode): RetryAdvice | 'by reason' {
  const retryClass = retryClassOfCode(code)
  // `unknown` means that the failed attempt may have been executed, so a retry needs the same id to be deduplicated.
  if (retryClass !== undefined) return retryClass === 'unknown' ? 'same id' : 'yes'
  if (code in reasonsByCode) return 'by reason'
  return transientCodes.includes(code) ? 'later' : 'no'
}
