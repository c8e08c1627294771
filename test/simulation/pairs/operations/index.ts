/**
 * Collects the steps of the pairwise tests (`npm run pairs`): operations, such as a deploy or a drain, and injected faults. A new
 * operation is automatically paired with all the others on a simulated cluster.
 */

import { apps } from './apps.js'
import { background } from './background.js'
import { backups } from './backups.js'
import { composeMode } from './compose-mode.js'
import { counts } from './counts.js'
import { faults } from './faults.js'
import { migratingRelease } from './migrating-release.js'
import { migrations } from './migrations.js'
import type { Operation } from './operation.js'
import { releases } from './releases.js'
import { relocations } from './relocations.js'
import { restores } from './restores.js'
import { rollouts } from './rollouts.js'
import { routes } from './routes.js'
import { settings } from './settings.js'
import { shortRuns } from './short-runs.js'
import { stacks } from './stacks.js'
import { stops } from './stops.js'
import { streams } from './streams.js'

const operations = {
  ...rollouts,
  ...stacks,
  ...releases,
  ...composeMode,
  ...counts,
  ...stops,
  ...migrations,
  ...migratingRelease,
  ...streams,
  ...settings,
  ...routes,
  ...relocations,
  ...restores,
  ...backups,
  ...background,
  ...apps,
  ...shortRuns,
}

export type StepName = keyof typeof operations | keyof typeof faults

export const steps: Readonly<Record<StepName, Operation>> = { ...operations, ...faults }
export const operationNames = Object.keys(operations) as readonly StepName[]
export const faultNames = Object.keys(faults) as readonly StepName[]
