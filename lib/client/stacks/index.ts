/** The calls of `cluster.stacks` that read stack files. `workflows.ts` loads this module on first use. */
export { deployStack } from './deploy.js'
export { planStack } from './plan.js'
