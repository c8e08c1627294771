/**
 * compose: turns a stack's Compose files into service specs, or into one error that lists all their problems.
 * `docker compose` and `docker stack deploy` interpret the same files differently, so `project.ts` parses them by both sets of
 * rules and chooses one. The parsing stages are in `settings.ts` and `source/stages.ts`. Only `load.ts` and `load-env-file.ts`
 * access the disk.
 * Keys follow the Compose specification; names and labels follow Docker's `stack deploy`.
 *
 * May import: base, model. Must never know: clusters, peers, how a spec is carried out.
 * @module
 */

export type { Stack } from '../../../model/stacks/loaded-stack.js'
export type { Note } from '../../../model/stacks/note.js'
export { configPlan } from './config-plan.js'
export { deployPlan, namespaceLabel } from './deploy-plan.js'
export { loadStack } from './load.js'
export { loadEnvFile } from './load-env-file.js'
export { type LoadStackTextOptions, loadStackText } from './load-text.js'
export { interpolate } from './source/interpolate.js'
export { parseStack } from './stack.js'
