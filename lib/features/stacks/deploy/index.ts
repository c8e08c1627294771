/**
 * Entry point for the `cluster.stacks` methods that build, pull, plan, deploy, follow and roll back a stack. They all run in the
 * client. `loadDeploys` imports this module on first use, so that programs that never deploy do not load it.
 */

export { buildStack, pullStack } from '../images/prepare.js'
export { deployStack } from './deploy.js'
export { followStack } from './follow.js'
export { planStack } from './plan.js'
export { planRollback, rollBackStack } from './rollback.js'
