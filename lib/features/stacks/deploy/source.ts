/** Checks the source that a program gives, and loads it. */
import { resolve } from 'node:path'
import type { Workflow } from '../../../control/client/workflow.js'
import { invalidOption, refuseUnknown } from '../../../protocol/contract/call-options.js'
import type { StackFromFiles, StackFromText, StackSource } from '../../../protocol/contract/stacks.js'
import { loadStack, loadStackText, type Stack } from '../compose/index.js'
import { checkVariables, withProfiles } from '../compose/load-options.js'

const loadedLists = ['services', 'builds', 'secrets', 'configs', 'networks', 'leftOut', 'notHonoured', 'warnings'] as const

/**
 * @param enable Services whose profiles are enabled, by their names in the file or in the cluster.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_INVALID_STACK
 */
export async function loadSource(
  flow: Pick<Workflow, 'name' | 'cluster' | 'call'>,
  source: StackSource,
  { enable }: { readonly enable?: readonly string[] | undefined } = {},
): Promise<Stack> {
  const call = flow.name
  const nodes = async () => (await flow.cluster.nodes.list(flow.call)).items
  const services = async () => (await flow.cluster.services.list({}, flow.call)).items
  const given: Partial<StackFromFiles & Omit<StackFromText, 'name'> & { readonly loaded: Stack }> = source ?? {}
  const { name, file, text, loaded, env, profiles } = given
  // A text that is missing by mistake must never fall back to the files of this host.
  if ([file, text, loaded].filter((each) => each !== undefined).length !== 1)
    throw invalidOption('source', `${call}: expected exactly one of { file }, { name, text } and { loaded }`, undefined)
  if (loaded !== undefined) {
    refuseUnknown(call, source, ['loaded'])
    if (typeof loaded?.name === 'string' && loadedLists.every((key) => Array.isArray(loaded[key]))) return loaded
    throw invalidOption('loaded', `${call}: loaded: expected what loadStack or loadStackText of skein/compose returns`, undefined)
  }
  refuseUnknown(call, source, ['name', 'env', 'profiles', ...(text === undefined ? ['file', 'cwd'] : ['text', 'files', 'dir'])])
  const variables = withProfiles(call, checkVariables(call, env), profiles)
  if (text !== undefined)
    return await loadStackText(text, {
      stack: name as string,
      env: variables,
      files: given.files,
      dir: given.dir,
      nodes,
      services,
      enable,
    })
  const { cwd = '.' } = given
  const files = [file].flat()
  if (typeof cwd !== 'string') throw invalidOption('cwd', `${call}: cwd: expected a path`, undefined)
  if (!files.every((each): each is string => typeof each === 'string' && !each.includes('\n')))
    throw invalidOption('file', `${call}: file: expected a path, or a list of paths; give YAML as \`text\``, undefined)
  return await loadStack(files, { stack: name, env: variables, cwd: resolve(cwd), nodes, services, enable })
}
