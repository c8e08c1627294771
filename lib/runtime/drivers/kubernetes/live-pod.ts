/** Derives a task's state from the status that the Kubernetes API server reports for its pod. Pure. */

import { driverPhrases } from '../../../model/legacy-text/tasks.js'
import type { UnitEnd } from '../driver.js'

interface Reason {
  readonly reason?: string
  readonly message?: string
}

export interface LivePod {
  readonly metadata: {
    readonly name: string
    readonly uid: string
    readonly resourceVersion: string
    readonly labels?: Readonly<Record<string, string>>
    readonly deletionTimestamp?: string
    readonly deletionGracePeriodSeconds?: number
  }
  readonly status?: Reason & {
    readonly phase?: string
    readonly podIP?: string
    readonly conditions?: readonly (Reason & { readonly type: string; readonly status: string })[]
    readonly containerStatuses?: readonly {
      readonly name: string
      readonly state?: {
        readonly waiting?: Reason
        readonly running?: object
        readonly terminated?: Reason & { readonly exitCode: number }
      }
    }[]
  }
}

export type PodState =
  | { readonly is: 'waiting'; readonly why: string | undefined }
  | { readonly is: 'running' }
  /** Its program never ran, and will not. */
  | { readonly is: 'refused'; readonly why: string }
  | { readonly is: 'ended'; readonly end: UnitEnd }

export const killedCode = 137

/** The kubelet would retry these for ever. The task fails instead, so that its restart policy and its rollout decide. */
const fatalWaitingReasons = /^(ErrImagePull|ImagePullBackOff|ErrImageNeverPull|InvalidImageName|CreateContainer(Config)?Error)$/

/** @param container The task's container. An admission rule may have added others. */
export function stateOf({ status = {} }: LivePod, container: string): PodState {
  const { waiting, running, terminated } = status.containerStatuses?.find(({ name }) => name === container)?.state ?? {}
  const disruption = disruptionOf(status)
  if (terminated?.reason === 'StartError') return { is: 'refused', why: describePodReason(terminated) }
  if (terminated !== undefined || status.phase === 'Failed') {
    const code = terminated?.exitCode ?? killedCode
    const cause = status.reason === undefined ? disruption : status
    // A job that exits with 0 on an eviction's signal has not done its work.
    if (cause)
      return { is: 'ended', end: { code: code || killedCode, why: `Kubernetes terminated its pod: ${describePodReason(cause)}` } }
    return {
      is: 'ended',
      end: terminated?.reason === 'OOMKilled' ? { code, why: `${driverPhrases.outOfMemory} and was killed` } : { code },
    }
  }
  if (running !== undefined && status.podIP !== undefined) return { is: 'running' }
  // The kubelet rate-limits image pulls, and many new replicas exceed that limit. Such a failure is only temporary.
  if (waiting && fatalWaitingReasons.test(waiting.reason ?? '') && !waiting.message?.includes('QPS exceeded'))
    return { is: 'refused', why: describePodReason(waiting) }
  const cause = status.conditions?.find(({ type, status }) => type === 'PodScheduled' && status === 'False') ?? waiting
  return { is: 'waiting', why: cause?.message === undefined ? undefined : describePodReason(cause) }
}

/**
 * The reason, if Kubernetes is deleting the pod for a drain, a preemption or a lost node. The kubelet's own evictions are
 * excluded, because they may be the task's fault.
 */
export function evictionOf({ status = {} }: LivePod): string | undefined {
  const disruption = disruptionOf(status)
  return disruption && disruption.reason !== 'TerminationByKubelet' ? describePodReason(disruption) : undefined
}

function disruptionOf({ conditions }: NonNullable<LivePod['status']>): Reason | undefined {
  return conditions?.find(({ type, status }) => type === 'DisruptionTarget' && status === 'True')
}

export function describePodReason({ reason, message }: Reason): string {
  return [reason, message].filter(Boolean).join(': ')
}
