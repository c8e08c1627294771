/**
 * Finds and reads a stack's Compose files, for all CLI commands that take them. Notes (warnings and settings that are not
 * honoured) are printed with their file and line.
 */
import { existsSync } from 'node:fs'
import { relative, resolve } from 'node:path'
import { type Command, Option } from 'commander'
import type { DialectOptions } from '../../../../features/stacks/compose/choose-dialect.js'
import type { FindDeployed } from '../../../../features/stacks/compose/deployed.js'
import type { StackInputs } from '../../../../features/stacks/compose/load-from.js'
import type { SourceMap } from '../../../../features/stacks/compose/source/source-tree.js'
import type { Stack, StackOutline } from '../../../../model/stacks/loaded-stack.js'
import { type StackMode, stackModes } from '../../../../model/stacks/stack-mode.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { collectValues } from '../../flags.js'
import { fileReader } from '../../read-file.js'
import type { CliSession } from '../../session.js'

export interface FileFlags extends DialectOptions {
  readonly composeFile?: readonly string[] | undefined
  readonly envFile?: readonly string[] | undefined
  readonly profile?: readonly string[] | undefined
  readonly service?: readonly string[]
  readonly projectDirectory?: string | undefined
}

/** Adds the flags that select the files. With `found`, `--compose-file` is optional, and the default file is searched for. */
export function addFileOptions(command: Command, file: 'required' | 'found'): Command {
  const description = `Compose file${file === 'found' ? ' (default compose.yaml)' : ''}, - for stdin; may be repeated: later files extend and override earlier ones`
  return command
    .addOption(
      new Option('-c, --compose-file <file>', description).argParser(collectValues).makeOptionMandatory(file === 'required'),
    )
    .option('--env-file <file>', 'file of variables for the Compose file, overriding .env; may be repeated', collectValues)
    .option('--profile <name>', 'enable a Compose profile; may be repeated', collectValues)
    .option('--project-directory <dir>', 'directory for relative paths and .env (default: that of the first file)')
    .addOption(readingOption())
}

export function readingOption(): Option {
  return new Option(
    '--reading <rules>',
    "find and merge the files by Compose's or Swarm's rules; saved for later deploys",
  ).choices(stackModes)
}

/**
 * Reads a stack and prints its notes.
 * @param enable Services whose profiles are enabled.
 * @throws {SkeinError} ERR_SKEIN_INVALID_STACK
 */
export async function readStackFiles(
  session: CliSession,
  name: string | undefined,
  flags: FileFlags,
  enable = flags.service,
): Promise<Stack> {
  const { loadProject } = await import('../../../../features/stacks/compose/load-project.js')
  const inputs = { ...stackInputsOfFlags(session, name, flags), ...clusterLookups(session), enable }
  const stack = await loadProject(inputs, dialectOptionsOf(flags), findDeployed(session))
  printDiagnostics(session, stack)
  return stack
}

/**
 * Returns the stack as it reads in a mode (Compose's or Swarm's defaults) that the user chose after the files were loaded. Prints
 * the notes that are new.
 */
export async function readInMode(session: CliSession, loaded: Stack, mode: StackMode | undefined): Promise<Stack> {
  const { stackForMode } = await import('../../../../features/stacks/compose/load-project.js')
  const stack = await stackForMode(loaded, mode, findDeployed(session))
  const printed = new Set([...loaded.warnings, ...loaded.notHonoured].map(({ path, why }) => path + why))
  const notYetPrinted = (notes: Stack['warnings']) => notes.filter(({ path, why }) => !printed.has(path + why))
  printDiagnostics(session, { ...stack, warnings: notYetPrinted(stack.warnings), notHonoured: notYetPrinted(stack.notHonoured) })
  return stack
}

/** `skein stack config`: prints the merged file, or in JSON the specs. Contacts no cluster. */
export async function printConfig(session: CliSession, name: string | undefined, flags: FileFlags): Promise<ExitCode> {
  const { printStack } = await import('../../../../features/stacks/compose/print-stack.js')
  const { outline: stack, parsed } = await outlineFiles(session, name, flags)
  const { output } = session
  if (output.options.format === 'table' && !output.options.quiet)
    output.bytes(Buffer.from(printStack(parsed.source as SourceMap, parsed.lines)))
  else
    output.value(
      stack,
      [],
      stack.services.map((spec) => spec.name),
    )
  return exitCodes.done
}

/** Reads a stack as if it were new, and prints its notes. */
export async function outlineFiles(session: CliSession, name: string | undefined, flags: FileFlags) {
  const { outlineProject } = await import('../../../../features/stacks/compose/load.js')
  const chosen = await outlineProject(stackInputsOfFlags(session, name, flags), dialectOptionsOf(flags))
  printDiagnostics(session, chosen.outline)
  return chosen
}

export function stackInputsOfFlags(session: CliSession, stack: string | undefined, flags: FileFlags): StackInputs {
  const { composeFile, envFile, profile, projectDirectory, isCompose = false } = flags
  const { cwd, env: shell } = session.deps
  return {
    stack,
    files: composeFile?.flatMap((each) => filesIn(each, cwd)).map((each) => (each === '-' ? each : resolve(cwd, each))),
    env: { ...shell, ...(profile && { COMPOSE_PROFILES: profile.join(',') }) },
    envFiles: envFile,
    projectDir: projectDirectory,
    cwd,
    read: fileReader(session),
    search: { exists: existsSync, isCompose },
  }
}

/** Lets the stack loader list nodes and services. Connects to the cluster only when one of the functions is called. */
export function clusterLookups(session: CliSession): Pick<StackInputs, 'nodes' | 'services'> {
  return {
    nodes: async () => (await (await session.cluster()).nodes.list(session.call)).items,
    services: async () => (await (await session.cluster()).services.list({}, session.call)).items,
  }
}

/**
 * Picks the flags that choose between Docker Compose's and Swarm's rules. `mode` decides the defaults, and `reading` how
 * variables are found and files merged.
 */
export function dialectOptionsOf({ mode, reading, isCompose }: FileFlags): DialectOptions {
  return { mode, reading, isCompose }
}

/** Lets the stack loader look up the deployed stack. Connects to the cluster only when the returned function is called. */
export function findDeployed(session: CliSession): FindDeployed {
  return async (stack, named) => {
    const { deployedIn } = await import('../../../../features/stacks/compose/deployed.js')
    return await deployedIn(await session.cluster(), session.call)(stack, named)
  }
}

/** Docker takes several files in one flag too, `-c a.yml,b.yml`; a name that holds a comma itself stays whole. */
function filesIn(flag: string, cwd: string): readonly string[] {
  return !flag.includes(',') || existsSync(resolve(cwd, flag)) ? [flag] : flag.split(',')
}

/** Prints the notes, sorted by file and line. */
export function printDiagnostics({ output, deps }: CliSession, { file: first, notHonoured, warnings }: StackOutline): void {
  const notes = [...notHonoured, ...warnings].map((note) => ({ ...note, file: note.file ?? first }))
  const files = [first, ...new Set(notes.map(({ file }) => file))]
  notes.sort((a, b) => files.indexOf(a.file) - files.indexOf(b.file) || a.line - b.line)
  for (const { file, line, path, why } of notes) {
    const displayPath = file === '-' ? 'stdin' : relative(deps.cwd, file) || file
    output.print(`${displayPath}:${line}  ${path === '' ? '' : `${path}: `}${why}`)
  }
}
