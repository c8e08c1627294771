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

export type { BuildSettings, StackBuild } from '../../../model/stacks/build-settings.js'
export type { Stack, StackConfig, StackNetwork, StackPath } from '../../../model/stacks/loaded-stack.js'
export type { Note } from '../../../model/stacks/note.js'
export type { StackMode } from '../../../model/stacks/stack-mode.js'
export { type ConfigPlan, configPlan } from './config-plan.js'
export { type DeployPlan, deployPlan, namespaceLabel } from './deploy-plan.js'
export { type LoadStackOptions, loadStack } from './load.js'
export { loadEnvFile } from './load-env-file.js'
export type { ListNodes, ListServices } from './load-from.js'
export { type LoadStackTextOptions, loadStackText } from './load-text.js'
export { nearest } from './nearest.js'
export { type EnvFile, type EnvNote, parseEnvFile } from './source/env-file.js'
export { type Environment, type Interpolation, interpolate, type LookUp } from './source/interpolate.js'
export type { ReadFile } from './source/referenced-files.js'
export { parseStack, type ServiceContext } from './stack.js'
export { parseDurationMs } from './values/duration.js'
export { parseMemoryBytes } from './values/memory.js'
export { splitWords, type Words } from './values/words.js'
