/** The calls of `cluster.stacks` that plan and deploy. `loadDeploys` loads this module on first use. */
export { deployStack } from './deploy.js'
export { followStack } from './follow.js'
export { planStack } from './plan.js'
export { buildStack, pullStack } from './prepare-images.js'
export { planRollback, rollBackStack } from './rollback.js'
