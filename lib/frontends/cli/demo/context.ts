/** Types shared by the steps of `skein demo --script`, which injects failures into a local cluster and checks that it recovers. */
import type { Cluster } from '../../../protocol/contract/cluster.js'
import type { DemoFleet } from './fleet.js'

export type DemoCluster = Cluster & AsyncDisposable

/** The state that all steps of the scenario share. */
export interface DemoContext {
  readonly fleet: DemoFleet
  readonly cluster: DemoCluster
  readonly ms: DemoTimes
  /** Runs, prints and records a check. `claim` returns the reason for a failure, or undefined. @throws {CheckFailed} */
  check(name: string, claim: () => Promise<string | undefined>): Promise<void>
}

/** How long each step of the scenario took, in milliseconds. A field is undefined until its step has completed. */
export interface DemoTimes {
  leader?: number
  allRunning?: number
  newLeaderAfterKill?: number
  healedAfterLeaderKill?: number
  rejoined?: number
  newLeaderAfterSilence?: number
  settledAfterManagerHealed?: number
  settledAfterWorkerHealed?: number
  healedAfterWorkerKill?: number
  scaledUp?: number
  scaledDown?: number
  updated?: number
  rolledBack?: number
  autoscaled?: number
  woken?: number
}
