/**
 * Lists the errors that the pairwise tests accept as the correct response to a command, and the circumstances in which each is
 * correct. Any other error is reported as a violation. The `ledger` holds what the operator has requested, and `records` the
 * leader's state.
 */
import { isSkeinError, type SkeinError } from '../../../lib/base/errors.js'
import { hasEnded } from '../../../lib/model/tasks/rollout.js'
import type { Service } from '../../../lib/protocol/contract/service-state.js'
import { isRolling } from './simulation/operator.js'
import { isGood, names } from './simulation/shapes.js'
import type { PairSimulation } from './simulation/simulation.js'

export interface Attempt {
  readonly label: string
  readonly sinceMs: number
  /** The service before the command. Absent for the calls that `Operator.insist` retries. */
  readonly before?: Service
  /** The version that the command rolls out, or else the service's current version. */
  readonly version?: string | undefined
  /** The host that the command names. */
  readonly target?: string | undefined
  /** The name prefix of the services that the command affects. Defaults to the service under test. */
  readonly about?: string | undefined
}

export interface ExpectedRejection {
  /** The error, in the form that `reasonOf` returns. */
  readonly reason: string
  /** Prefixes of the labels of the commands that may get it. An empty prefix matches every command. */
  readonly commands: readonly string[]
  readonly when: string
  applies(attempt: Attempt, sim: PairSimulation): boolean
}

const deploys = ['deploy', 'docker stack deploy', 'stack deploy', 'stack rollback', 'rollback', 'restart']
/** The commands that wait for the service's rollout. */
const waitingCommands = [...deploys, 'resume', 'promote', 'abort', 'scale', 'start']

export const expectedRejections: readonly ExpectedRejection[] = [
  {
    reason: 'ROLLED_BACK',
    commands: waitingCommands,
    when: 'the version is broken',
    applies: ({ version }) => version !== undefined && !isGood(version),
  },
  {
    reason: 'ROLLED_BACK',
    commands: waitingCommands,
    when: 'the operator has aborted the rollout meanwhile',
    applies: ({ sinceMs }, { checker }) => checker.progress.requestedAfter(sinceMs).some(({ label }) => label === 'abort'),
  },
  {
    reason: 'VERSION_CONFLICT',
    commands: ['docker stack deploy'],
    when: "an automatic rollback has come between Docker's read and its write, which names the version that it has read",
    applies({ before }, { records }) {
      const { specVersion, rollback } = records.service()?.rollout ?? {}
      return rollback?.failure !== undefined && (specVersion ?? 0) > (before?.specVersion ?? Number.POSITIVE_INFINITY)
    },
  },
  {
    reason: 'VERSION_CONFLICT/superseded',
    commands: waitingCommands,
    when: 'another command has written another version since it began',
    applies: (attempt, { checker }) => checker.progress.overtakerOf(attempt) !== undefined,
  },
  {
    reason: 'UPDATE_PAUSED/canary',
    commands: [...deploys, 'resume', 'scale', 'start'],
    when: 'a manual canary waits for its promotion',
    applies: (_, { ledger }) => ledger.hasManualCanary,
  },
  {
    reason: 'UPDATE_PAUSED/canary',
    commands: ['promote', 'abort'],
    when: "the dependency's canary waits for its promotion",
    applies: ({ about }, { records }) =>
      about === undefined && records.service(names.dependency)?.rollout?.canary?.stage === 'watching',
  },
  {
    reason: 'UPDATE_PAUSED',
    commands: waitingCommands,
    when: 'the operator has paused the rollout',
    applies: ({ sinceMs }, { ledger }) => ledger.pausedUntilMs > sinceMs,
  },
  {
    reason: 'TASKS_EXHAUSTED',
    commands: ['deploy a broken migration'],
    when: 'the migration is broken',
    applies: () => true,
  },
  {
    reason: 'PRECONDITION/service-stopped',
    commands: [''],
    when: 'the operator has stopped the service',
    applies: ({ sinceMs }, { ledger }) => ledger.stoppedUntilMs >= sinceMs,
  },
  {
    reason: 'PRECONDITION/superseded',
    commands: ['stop'],
    when: 'a later command has started the service',
    applies: (_, { ledger }) => ledger.hasOverlap,
  },
  { reason: 'ABORTED', commands: ['rename (cancel)'], when: 'the caller has cancelled the deploy', applies: () => true },
  {
    reason: 'ABORTED',
    commands: ['stack deploy'],
    when: 'the operator has stopped a service that the release writes',
    applies: ({ sinceMs }, { ledger }) => ledger.stoppedUntilMs >= sinceMs,
  },
  { reason: 'BAD_ACCESS_KEY', commands: ['rename (revoke)'], when: "the caller's key is revoked", applies: () => true },
  {
    reason: 'PRECONDITION/not-applicable',
    commands: ['scale'],
    when: 'the service scales automatically',
    applies: ({ before }) => before?.spec.autoscale !== undefined,
  },
  {
    reason: 'PRECONDITION/not-applicable',
    commands: ['rebalance'],
    when: 'tasks are starting, stopping or failing',
    applies: ({ before, sinceMs }, { records }) =>
      (before !== undefined && isRolling(before)) || records.unsteadyAtMs >= sinceMs - 500,
  },
  {
    reason: 'PRECONDITION/no-rollout',
    commands: ['pause', 'resume', 'promote', 'abort'],
    when: 'the rollout has ended',
    applies: ({ about }, { records }) => hasEnded(records.service(about)?.rollout),
  },
  {
    reason: 'PRECONDITION/no-rollback',
    commands: ['rollback', 'stack rollback'],
    when: 'the failed update is rolled back already',
    applies: (_, { records }) => records.service()?.rollout?.rollback?.failure !== undefined,
  },
  {
    reason: 'PRECONDITION/no-rollback',
    commands: ['rollback'],
    when: 'the service has been removed and created again',
    applies: (_, { records }) => records.service()?.specVersion === 1,
  },
  {
    reason: 'PRECONDITION/transfer-failed',
    commands: ['import', 'restore'],
    when: 'the operator has cancelled it',
    applies: ({ sinceMs }, { ledger }) => ledger.cancelledAtMs >= sinceMs,
  },
  {
    reason: 'PRECONDITION/in-progress',
    commands: ['move', 'copy', 'import', 'restore'],
    when: 'another transfer of the volume is under way',
    applies: ({ sinceMs }, { records }) => records.transferringAtMs >= sinceMs,
  },
  {
    reason: 'PRECONDITION/transfer-failed',
    commands: ['copy', 'move', 'import', 'restore'],
    when: 'a later move or restore has taken precedence',
    applies: ({ sinceMs }, { ledger }) => ledger.replacedDataAtMs > sinceMs,
  },
  {
    reason: 'PRECONDITION/transfer-failed',
    commands: ['move', 'import', 'restore'],
    when: 'a broken version has failed on the data',
    applies: ({ sinceMs }, { ledger }) => ledger.brokenStartMs >= sinceMs,
  },
]

/** The error's code without its prefix, and its reason code if it has one. */
export function reasonOf(error: SkeinError): string {
  const code = error.code.replace('ERR_SKEIN_', '')
  if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION')) return `${code}/${error.detail.reason}`
  if (isSkeinError(error, 'ERR_SKEIN_UPDATE_PAUSED') && error.detail.canaryOf !== undefined) return `${code}/canary`
  if (isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT') && (error.detail.isApplied || error.detail.overtakenBy !== undefined))
    return `${code}/superseded`
  return code
}

export function findRejection(reason: string, attempt: Attempt, sim: PairSimulation): ExpectedRejection | undefined {
  return expectedRejections.find(
    (each) =>
      each.reason === reason && each.commands.some((start) => attempt.label.startsWith(start)) && each.applies(attempt, sim),
  )
}
