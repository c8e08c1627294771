/** The cluster's feature level, for upgrades. See docs/guides/upgrade.md. */
import type { LevelObstacle } from '../../model/level.js'
import type { Call } from './call.js'

/** The cluster's feature level, and what keeps it from rising. */
export interface LevelStatus {
  /** The set of features that all managers understand. */
  readonly level: number
  /** The managers that keep the level from rising. */
  readonly waitsFor: readonly LevelObstacle[]
  /** True if the response came from a manager without quorum. */
  readonly stale?: boolean
}

/** `cluster.level`: shows the feature level, and holds it back during an upgrade. */
export interface Level {
  /** The cluster's level, and the managers that keep it from rising. */
  show(o?: Call): Promise<LevelStatus>
  /** Keeps the cluster at its current feature level, so that you can still downgrade to the previous release. */
  hold(o?: Call): Promise<LevelStatus>
  /** Lets the level rise as soon as all managers understand the next one. Older releases are refused from then on. */
  release(o?: Call): Promise<LevelStatus>
}
