/**
 * Validates and loads the `source` argument of the `cluster.stacks` methods: Compose files, YAML text, or a stack that is already
 * loaded.
 */
import { resolve } from 'node:path'
import type { Workflow } from '../../../control/client/workflow.js'
import { passWarnings } from '../../../model/call-warnings.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { type StackMode, stackModeInfoOf } from '../../../model/stacks/stack-mode.js'
import { invalidOption, rejectUnknownOptions } from '../../../protocol/contract/call-options.js'
import type { StackFromFiles, StackFromText, StackSource } from '../../../protocol/contract/stacks.js'
import { deployedIn } from '../compose/deployed.js'
import { stackInputsOf } from '../compose/load.js'
import type { StackInputs } from '../compose/load-from.js'
import { checkVariables, withProfiles } from '../compose/load-options.js'
import { loadProject, stackForMode } from '../compose/load-project.js'
import { stackInputsOfText } from '../compose/load-text.js'
import { readMemory } from '../memory.js'

const loadedLists = ['services', 'builds', 'secrets', 'configs', 'networks', 'leftOut', 'notHonoured', 'warnings'] as const

type SourceFields = Omit<StackFromFiles, 'text'> & Omit<StackFromText, 'name' | 'file'> & { readonly loaded: Stack }
type AnySource = { readonly [Key in keyof SourceFields]?: SourceFields[Key] | undefined }

/**
 * @param enable Services whose profiles are enabled, by their names in the file or in the cluster.
 * @param mode The option of the deploy, which may decide how the files are read.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_INVALID_STACK
 */
export async function loadSource(
  flow: Workflow,
  source: StackSource,
  { enable, mode }: { readonly enable?: readonly string[] | undefined; readonly mode?: StackMode | undefined } = {},
): Promise<Stack> {
  const call = flow.name
  const warned = (stack: Stack): Stack => {
    passWarnings(flow.call, 'stack-file', stack)
    return stack
  }
  const nodes = async () => (await flow.cluster.nodes.list(flow.call)).items
  const services = async () => (await flow.cluster.services.list({}, flow.call)).items
  // Lets the loader look up the stack's deployed and removed services, to choose between Compose's and Swarm's parsing rules.
  const deployed = deployedIn(flow.cluster, flow.call, async (stack) => (await readMemory(flow, stack)).removed)
  const input: AnySource = source ?? {}
  const { name, file, text, loaded, env, profiles, reading } = input
  // A text that is missing by mistake must never fall back to the files of this host.
  if ([file, text, loaded].filter((each) => each !== undefined).length !== 1)
    throw invalidOption('source', `${call}: expected exactly one of { file }, { name, text } and { loaded }`, undefined)
  if (loaded !== undefined) {
    rejectUnknownOptions(call, source, ['loaded'])
    if (typeof loaded?.name === 'string' && loadedLists.every((key) => Array.isArray(loaded[key])))
      return warned(reportMode(flow, loaded, await stackForMode(loaded, mode, deployed)))
    throw invalidOption('loaded', `${call}: loaded: expected what loadStack or loadStackText of skein/compose returns`, undefined)
  }
  rejectUnknownOptions(call, source, [
    'name',
    'env',
    'profiles',
    'reading',
    ...(text === undefined ? ['file', 'cwd'] : ['text', 'files', 'dir']),
  ])
  const options = { env: withProfiles(call, checkVariables(call, env), profiles), nodes, services, enable }
  const load = (inputs: StackInputs) => loadProject(inputs, { mode, reading }, deployed).then(warned)
  if (text !== undefined)
    return await load(stackInputsOfText(text, { ...options, stack: name as string, files: input.files, dir: input.dir }))
  const { cwd = '.' } = input
  const files = [file].flat()
  if (typeof cwd !== 'string') throw invalidOption('cwd', `${call}: cwd: expected a path`, undefined)
  if (!files.every((each): each is string => typeof each === 'string' && !each.includes('\n')))
    throw invalidOption('file', `${call}: file: expected a path, or a list of paths; give YAML as \`text\``, undefined)
  return await load(stackInputsOf(files, { ...options, stack: name, cwd: resolve(cwd) }))
}

/**
 * Tells the caller if its loaded stack was parsed again by the other mode's rules, because it has seen only the warnings of the
 * original parse.
 */
function reportMode(flow: Workflow, loaded: Stack, stack: Stack): Stack {
  if (stack.warnings !== loaded.warnings) {
    const rules = stackModeInfoOf(stack.services).project === undefined ? "Swarm's rules, as before" : "Compose's rules"
    flow.note('mode', `this deploy reads the files of ${stack.name} by ${rules}`)
  }
  return stack
}
