/**
 * `skein/compose`: turns a stack's Compose files into service specs, without a cluster. Start with `loadStack` or `parseStack`.
 * @module
 */

export { type ConfigPlan, configPlan } from '../features/stacks/compose/config-plan.js'
export { type DeployPlan, deployPlan, namespaceLabel } from '../features/stacks/compose/deploy-plan.js'
export { type LoadStackOptions, loadStack } from '../features/stacks/compose/load.js'
export { loadEnvFile } from '../features/stacks/compose/load-env-file.js'
export type { ListNodes, ListServices } from '../features/stacks/compose/load-from.js'
export { type LoadStackTextOptions, loadStackText } from '../features/stacks/compose/load-text.js'
export type { DesiredPayload } from '../features/stacks/compose/service/payloads.js'
export { type EnvFile, type EnvNote, parseEnvFile } from '../features/stacks/compose/source/env-file.js'
export { type Environment, type Interpolation, interpolate, type LookUp } from '../features/stacks/compose/source/interpolate.js'
export type { ReadFile } from '../features/stacks/compose/source/referenced-files.js'
export { type ParseStackResult, parseStack, type ServiceContext } from '../features/stacks/compose/stack.js'
export { parseDurationMs } from '../features/stacks/compose/values/duration.js'
export { parseMemoryBytes } from '../features/stacks/compose/values/memory.js'
export type { BuildSettings, StackBuild } from '../model/stacks/build-settings.js'
export type { Stack, StackConfig, StackNetwork, StackPath } from '../model/stacks/loaded-stack.js'
export type { Note } from '../model/stacks/note.js'
export type { StackMode } from '../model/stacks/stack-mode.js'
