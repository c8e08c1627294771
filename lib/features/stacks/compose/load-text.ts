/** Loads a stack from memory. Nothing that this file imports can reach the disk or the variables of this process. */
import { isAbsolute } from 'node:path'
import { types } from 'node:util'
import { copyInput } from '../../../base/copy.js'
import { nodePath, resolve } from '../../../base/paths.js'
import { invalidOption, rejectUnknownOptions } from '../../../model/options.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import type { StackMode } from '../../../model/stacks/stack-mode.js'
import { notEnclosed, notEnclosedMessage } from './inline-files.js'
import type { ListNodes, ListServices, StackInputs } from './load-from.js'
import { checkVariables, isRecord } from './load-options.js'
import { loadProject } from './load-project.js'
import type { Environment } from './source/interpolate.js'
import type { ReadFile } from './source/referenced-files.js'

/** The name, variables and other files of a stack that is loaded without a disk. */
export interface LoadStackTextOptions {
  /** The stack's name: services become `STACK_name`. Letters, digits, `-` and `_`, at most 63. */
  readonly stack: string
  /** Variables for `${NAME}`; they win over a `.env` in `files`. Default none. */
  readonly env?: Environment | undefined
  /** The files that the text refers to, by their paths. Default none. */
  readonly files?: Readonly<Record<string, string | Uint8Array>> | undefined
  /** An absolute directory on the nodes, for relative bind mounts and working directories. Without it they are refused. */
  readonly dir?: string | undefined
  /**
   * Whether variables are resolved and files merged by Compose's rules or by Swarm's. Default: those of the stack's mode, until a
   * deploy finds how the stack was deployed before.
   */
  readonly reading?: StackMode | undefined
  /** Services whose profiles are enabled, with those of their dependencies. Default none. */
  readonly enable?: readonly string[] | undefined
  /** Called if `x-skein-driver` names a driver that is not built in, to learn whether it runs images. Default: it runs none. */
  readonly nodes?: ListNodes | undefined
  /** With `nodes`, lets a new service with a Dockerfile, a command and volumes be a container. Default: only the file decides. */
  readonly services?: ListServices | undefined
}

/** Stands in for `dir`. Messages leave it out. */
const noDirectory = '/(stack)'

/**
 * Reads a stack from a text, or from several as one. The text can read no file and no variable, except those in `options`.
 * @throws {SkeinError} ERR_SKEIN_INVALID_STACK with every problem, among them each missing file and variable; ERR_SKEIN_INVALID_OPTION
 */
export async function loadStackText(text: string | readonly string[], options: LoadStackTextOptions): Promise<Stack> {
  rejectUnknownOptions('loadStackText', options, ['stack', 'env', 'files', 'dir', 'nodes', 'services', 'enable', 'reading'])
  return await loadProject(stackInputsOfText(text, copyInput(options)), { reading: options?.reading })
}

/** @internal */
export function stackInputsOfText(text: string | readonly string[], options: LoadStackTextOptions): StackInputs {
  const { stack, env, files: input = {}, dir, nodes, services, enable } = options ?? {}
  const texts = [text].flat()
  if (texts.length === 0 || texts.some((each) => typeof each !== 'string'))
    throw invalidOption('text', 'text: expected the YAML of a stack file, or a list of such texts', undefined)
  if (stack === undefined) throw invalidOption('stack', 'a stack that is given as text needs a name', undefined)
  if (dir !== undefined && !(typeof dir === 'string' && isAbsolute(dir)))
    throw invalidOption('dir', 'dir: expected an absolute path on the nodes', dir)
  if (!isRecord(input)) throw invalidOption('files', 'files: expected an object of paths and contents', undefined)
  const root = resolve('/', nodePath(dir ?? noDirectory))
  const own = texts.map((each, index) => [index === 0 ? 'compose.yaml' : `compose-${index + 1}.yaml`, each] as const)
  const files = new Map([...Object.entries(input), ...own].map(([path, data]) => [resolve(root, path), bytesOf(path, data)]))
  const read: ReadFile = async (path, bytesMax) => {
    const data = files.get(resolve(root, path))
    if (data === undefined) throw Object.assign(new Error(notEnclosedMessage), { code: notEnclosed })
    return data.subarray(0, bytesMax)
  }
  const inlineFiles = { root, files, hasDirectory: dir !== undefined }
  return {
    files: own.map(([name]) => name),
    stack,
    env: checkVariables('loadStackText', env),
    cwd: root,
    read,
    inlineFiles,
    nodes,
    enable,
    services,
  }
}

function bytesOf(path: string, data: string | Uint8Array): Uint8Array {
  if (typeof data === 'string') return Buffer.from(data)
  if (types.isUint8Array(data)) return data
  throw invalidOption('files', `files: ${path}: expected a text or bytes`, undefined)
}
