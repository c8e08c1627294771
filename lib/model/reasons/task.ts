/** Why a task is in its state. Code decides by the reason, so the sentences in this file can be reworded freely. Pure. */

/** What keeps nodes from taking a task. */
export type PlacementObstacle =
  | 'node-down'
  | 'node-unknown'
  | 'node-drained'
  | 'node-paused'
  | 'node-degraded'
  | 'node-outdated'
  | 'engine-unavailable'
  | 'engine-unfit'
  | 'driver'
  | 'constraint'
  | 'affinity'
  | 'max-per-node'
  | 'volume'
  | 'port'
  | 'cpu'
  | 'memory'
  | 'generic-resource'

/** The reasons that consist of their code. */
export const plainTaskCodes = [
  'waiting-for-node',
  'assigned',
  'accepted',
  'preparing',
  'prepared',
  'started',
  'adopted',
  'healthy-again',
  'ready-again',
  'program-exited',
  'finished',
  'stopped',
  'never-started',
  'displaced',
  'peer-restarted',
  'filled-disk',
] as const

/** The reasons that consist of their code and a `detail`, such as a probe's output or an engine's error. */
export const detailedTaskCodes = [
  'pulling-image',
  'start-delayed',
  'restart-delayed',
  'update-blocked',
  'move-blocked',
  'not-ready',
  'health-check-failing',
  'image-unavailable',
  'mount-missing',
  'port-unavailable',
  'node-unfit',
  'out-of-memory',
  'over-quota',
  'timed-out',
  'evicted',
  'fenced',
  'engine-lost',
  'peer-stopped',
  'node-gone',
  'node-lost',
  'other',
  'unknown',
] as const

/**
 * Why a task is in its state. Test `code`; `detail` is text for people. Later releases may add codes, which this release reports
 * as `unknown`. `before` is set if the task exited before it first passed its health check or its ready check. `workingDir`
 * is where a failed process ran.
 */
export type TaskReason = { readonly detail?: string; readonly before?: 'healthy' | 'ready'; readonly workingDir?: string } & (
  | { readonly code: (typeof plainTaskCodes)[number] }
  | { readonly code: (typeof detailedTaskCodes)[number]; readonly detail: string }
  | { readonly code: 'unschedulable'; readonly obstacles: readonly PlacementObstacle[]; readonly detail: string }
  | { readonly code: 'placed'; readonly node: string; readonly data?: string }
  | { readonly code: 'waiting-for-data'; readonly source?: string; readonly detail: string }
  | { readonly code: 'starting'; readonly allowedMs?: number }
  | { readonly code: 'never-healthy'; readonly allowedMs: number; readonly detail: string }
  | { readonly code: 'unhealthy'; readonly failures: number; readonly detail: string }
  | { readonly code: 'exited'; readonly exitCode: number }
)

export function describeTaskReason(reason: TaskReason): string {
  return reason.before === undefined ? sentenceOf(reason) : `${sentenceOf(reason)} before it was ${reason.before}`
}

function sentenceOf(reason: TaskReason): string {
  switch (reason.code) {
    case 'waiting-for-node':
      return 'waiting for a node'
    case 'unschedulable':
      return `no suitable node: ${reason.detail}`
    case 'placed':
      return `placed on ${reason.node}${reason.data === undefined ? '' : `, which has the ${reason.data}`}`
    case 'pulling-image':
      return `pulling ${reason.detail}`
    case 'waiting-for-data':
      return `waits for its data: ${reason.detail}`
    case 'starting':
      return reason.allowedMs === undefined ? 'starting' : `starting; its health check allows ${reason.allowedMs / 1000} s`
    case 'start-delayed':
      return `not started yet: ${reason.detail}`
    case 'adopted':
      return 'taken over'
    case 'not-ready':
      return `not ready: ${reason.detail}`
    case 'ready-again':
      return 'ready again'
    case 'health-check-failing':
      return `fails its health check: ${reason.detail}`
    case 'healthy-again':
      return 'healthy again'
    case 'program-exited':
      return 'its program has exited'
    case 'update-blocked':
      return `not replaced by the new version: ${reason.detail}`
    case 'never-healthy':
      return `not healthy within ${reason.allowedMs} ms: ${reason.detail}; a slow start needs a longer task.health.startPeriodMs`
    case 'unhealthy':
      return `unhealthy after ${reason.failures} failed ${reason.failures === 1 ? 'probe' : 'probes'}: ${reason.detail}`
    case 'exited':
      return `exited with code ${reason.exitCode}`
    case 'never-started':
      return 'stopped before it started'
    case 'filled-disk':
      return "was killed because it was filling its node's disk"
    case 'over-quota':
      return `was stopped because ${reason.detail}`
    case 'displaced':
      return 'assigned node no longer meets constraints'
    case 'evicted':
    case 'fenced':
      return `${reason.code}: ${reason.detail}`
    case 'engine-lost':
      return `its Docker engine stopped or restarted${reason.detail && `: ${reason.detail}`}`
    case 'peer-stopped':
      return `the peer stopped${reason.detail && `; ${reason.detail}`}`
    case 'peer-restarted':
      return 'the peer restarted'
    default:
      return reason.detail ?? reason.code
  }
}
