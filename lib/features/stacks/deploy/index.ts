/** The calls of `cluster.stacks` that plan and deploy. `loadDeploys` loads this module on first use. */

export { buildStack, pullStack } from '../images/prepare.js'
export { deployStack } from './deploy.js'
export { followStack } from './follow.js'
export { planStack } from './plan.js'
export { planRollback, rollBackStack } from './rollback.js'
