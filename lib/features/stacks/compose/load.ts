/**
 * Loads a stack from Compose files on this host. It supplies the disk, standard input and the working directory to the rest of
 * the loader, which does no I/O of its own.
 */

import { readStreamAtMost } from '../../../base/async/read-stream.js'
import { copyInput } from '../../../base/copy.js'
import { rejectUnknownOptions } from '../../../model/options.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import type { StackMode } from '../../../model/stacks/stack-mode.js'
import type { DialectOptions } from './choose-dialect.js'
import { destinationOf, type ListNodes, type ListServices, type StackInputs } from './load-from.js'
import { loadProject } from './load-project.js'
import { type ChosenStack, ComposeProject } from './project.js'
import { standardInput } from './settings.js'
import type { Environment } from './source/interpolate.js'
import { readAtMost } from './source/read-at-most.js'
import { checkedRead, type ReadFile } from './source/referenced-files.js'

/** The name, variables and directory with which `loadStack` reads its files. */
export interface LoadStackOptions {
  /** The stack's name: services become `STACK_name`. Letters, digits, `-` and `_`, at most 63. Default: as in Compose. */
  readonly stack?: string | undefined
  /** Variables for `${NAME}`; they win over the `.env` in the stack's directory. Default none. */
  readonly env?: Environment | undefined
  /** The absolute base for relative file names, and for paths in a stack read from a pipe. Default: `process.cwd()`. */
  readonly cwd?: string | undefined
  /** How files are read; default: from the disk, a pipe until it ends. The name `-` is standard input. */
  readonly read?: ReadFile | undefined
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

/**
 * Reads a stack file, or several as one: a later file adds to the ones before, and wins. Also reads what they refer to: `.env`, env files,
 * files that services extend, and the files of secrets and configs. Relative paths start at the directory of the first file.
 * @throws {SkeinError} ERR_SKEIN_INVALID_STACK with every problem of the files in one message: file, line, key path, remedy;
 *   ERR_SKEIN_INVALID_OPTION for the stack's name, and without a file
 * @see Compose specification; Docker's `stack deploy` for merging, names and labels
 * @example
 * import { loadStack } from 'skein/compose'
 *
 * const stack = await loadStack(['compose.yaml', 'production.yaml'], { stack: 'shop', env: process.env })
 * for (const spec of stack.services) console.log(spec.name, spec.task.image)
 */
export async function loadStack(file: string | readonly string[], options: LoadStackOptions): Promise<Stack> {
  rejectUnknownOptions('loadStack', options, ['stack', 'env', 'cwd', 'read', 'nodes', 'services', 'enable', 'reading'])
  return await loadProject(stackInputsOf([file].flat(), copyInput(options)), { reading: options.reading })
}

/** Reads a project without the files of its secrets and configs, and as if its stack were new. */
export async function outlineProject(inputs: StackInputs, dialectOptions: DialectOptions): Promise<ChosenStack> {
  const destination =
    destinationOf(inputs.nodes, inputs.services) ?? (async () => ({ hasEngine: true, running: [], isAssumed: true }))
  return await new ComposeProject({ ...inputs, destination }, 'specs').choose(dialectOptions)
}

/** @internal */
export function stackInputsOf(
  files: readonly string[] | undefined,
  { stack, env = {}, read = readFileOrStdin, cwd = process.cwd(), nodes, services, enable }: LoadStackOptions,
): StackInputs {
  return { files, stack, env, read: checkedRead(read), cwd, nodes, enable, services }
}

const readFileOrStdin: ReadFile = (file, bytesMax) =>
  file === standardInput ? readStreamAtMost(process.stdin, bytesMax) : readAtMost(file, bytesMax)
