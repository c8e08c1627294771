/**
 * Loads a stack from its Compose files in one "reading", or dialect: by the rules of `docker compose` or of
 * `docker stack deploy`. The right one depends on what is deployed, so a stack that was loaded without a cluster may be parsed
 * again at deploy, keeping the caller's edits.
 */

import { isDeepStrictEqual } from 'node:util'
import { invalidOption } from '../../../model/options.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { withChangesOnTop } from '../../../model/stacks/held-spec.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { modeLabels, type StackMode } from '../../../model/stacks/stack-mode.js'
import type { DialectOptions } from './choose-dialect.js'
import type { FindDeployed } from './deployed.js'
import { type StackInputs, type StackPayloads, stackOf } from './load-from.js'
import { type ChosenStack, ComposeProject } from './project.js'

interface Loaded {
  readonly project: ComposeProject
  readonly dialectOptions: DialectOptions
  readonly chosen: ChosenStack
  /** A copy that shows whether the caller has changed the stack. Only kept if the readings differ. */
  readonly pristine: Stack | undefined
}

/**
 * Kept outside the stack, which must remain plain data. The key is its `warnings` array, which modified copies of the stack still
 * share.
 */
const loadedStacks = new WeakMap<Stack['warnings'], Loaded>()

/**
 * @param find Looks up the deployed stack. Without it, the stack is treated as new until `stackForMode` checks at deploy.
 * @throws {SkeinError} ERR_SKEIN_INVALID_STACK, ERR_SKEIN_INVALID_OPTION
 */
export async function loadProject(inputs: StackInputs, dialectOptions: DialectOptions, find?: FindDeployed): Promise<Stack> {
  return await load(new ComposeProject(inputs, 'payloads'), dialectOptions, find)
}

/**
 * The stack as a deploy with this `mode` option must read it. A stack that the loader did not make is returned as it is.
 * @throws {SkeinError} ERR_SKEIN_INVALID_STACK, ERR_SKEIN_INVALID_OPTION
 */
export async function stackForMode(stack: Stack, mode: StackMode | undefined, find: FindDeployed): Promise<Stack> {
  const before = loadedStacks.get(stack.warnings)
  if (before === undefined || stack.name !== before.chosen.name) return stack
  const dialectOptions = { ...before.dialectOptions, mode: mode ?? before.dialectOptions.mode }
  // A tentative choice was made without full knowledge of the deployed stack.
  if (!before.chosen.isTentative && dialectOptions.mode === before.dialectOptions.mode) return stack
  const again = await load(before.project, dialectOptions, find)
  const { chosen } = loadedStacks.get(again.warnings) as Loaded
  // `isDisputed`: the two readings give different stacks, or one fails.
  const isSame = !chosen.isDisputed || (chosen.reading === before.chosen.reading && chosen.name === stack.name)
  if (isSame) {
    const { mode: implied, ...rest } = stack
    const mode = implied === before.chosen.mode ? chosen.mode : implied
    return { ...rest, ...(mode && { mode }), services: withProjectLabel(stack.services, chosen) }
  }
  if (isDeepStrictEqual(structuredClone(stack), before.pristine)) return again
  // Unless the deployed stack already has Compose's reading (`isRemembered`), keep Swarm's: reading the files again would lose
  // the caller's changes. The stack's warnings name the differences.
  if (before.chosen.reading === 'swarm' && !chosen.isRemembered) return stack
  if (again.name === stack.name) return withEdits(again, before.pristine as Stack, stack)
  const message = `loaded: ${stack.name} was changed after it was loaded, and is deployed as ${again.name}`
  throw invalidOption('loaded', `${message}; load it with { stack: '${chosen.name}', reading: '${chosen.reading}' }`, undefined)
}

/** Applies to one reading of the files what a program has changed in the other. */
function withEdits(other: Stack, pristine: Stack, edited: Stack): Stack {
  const specIn = ({ services }: Stack, name: string) => services.find((spec) => spec.name === name)
  const services = [
    ...edited.services.flatMap((spec) => {
      const [was, read] = [specIn(pristine, spec.name), specIn(other, spec.name)]
      return was === undefined ? spec : read === undefined ? [] : withChangesOnTop(read, was, spec).spec
    }),
    ...other.services.filter(({ name }) => (specIn(pristine, name) ?? specIn(edited, name)) === undefined),
  ]
  const changed = Object.entries(edited).filter(
    ([key, value]) => !isDeepStrictEqual(structuredClone(value), pristine[key as keyof Stack]),
  )
  return { ...other, ...Object.fromEntries(changed), services }
}

async function load(project: ComposeProject, dialectOptions: DialectOptions, find: FindDeployed | undefined): Promise<Stack> {
  const chosen = await project.choose(dialectOptions, find)
  const outline = { ...chosen.outline, services: withProjectLabel(chosen.outline.services, chosen) }
  const stack = stackOf(chosen.parsed, outline, chosen.payloads as StackPayloads, project.inputs.cwd, [...project.filesRead])
  const pristine = chosen.isDisputed ? structuredClone(stack) : undefined
  loadedStacks.set(stack.warnings, { project, dialectOptions, chosen, pristine })
  return stack
}

/**
 * Records the reading in a label, so that later deploys use the same one. The stack's releases keep the label too, so it survives
 * a rollback and the removal of the services.
 */
function withProjectLabel(specs: readonly ServiceSpec[], { reading, project }: ChosenStack): readonly ServiceSpec[] {
  return specs.map((spec) => {
    const { [modeLabels.project]: _, ...labels } = spec.labels ?? {}
    return { ...spec, labels: reading === 'compose' ? { ...labels, [modeLabels.project]: project } : labels }
  })
}
