/**
 * Finds and loads the Compose project for a `skein compose` command, from flags such as `-f` and `-p`. A project is deployed as
 * the stack of the same name. Also implements `skein compose config`.
 */
import type { Command } from 'commander'
import { isSkeinError } from '../../../../base/errors.js'
import type { Stack, StackOutline } from '../../../../model/stacks/loaded-stack.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { collectValues } from '../../flags.js'
import type { CliSession } from '../../session.js'
import {
  clusterLookups,
  dialectOptionsOf,
  type FileFlags,
  findDeployed,
  outlineFiles,
  readingOption,
  readStackFiles,
  stackInputsOfFlags,
} from '../stacks/stack-files.js'

/** Compose's flags before the subcommand. */
interface ProjectFlags extends Pick<FileFlags, 'profile' | 'envFile' | 'projectDirectory' | 'reading'> {
  readonly file?: readonly string[]
  readonly projectName?: string
}

export function addProjectOptions(compose: Command): Command {
  return compose
    .option('-f, --file <file>', 'Compose file, - for stdin; may be repeated (env COMPOSE_FILE)', collectValues)
    .option('-p, --project-name <name>', 'name of the stack (env COMPOSE_PROJECT_NAME)')
    .option('--profile <name>', 'enable a profile; may be repeated (env COMPOSE_PROFILES)', collectValues)
    .option('--env-file <file>', 'file of variables to use instead of .env; may be repeated', collectValues)
    .option('--project-directory <dir>', 'directory for relative paths and .env (default: that of the first file)')
    .addOption(readingOption())
}

export function addConfigCommand(compose: Command, withSession: WithSession): void {
  addSharedOptions(compose.command('config'))
    .description('print the merged Compose file, or with -q only check it')
    .option('--services', 'print only the names of the services')
    .option('--images', 'print only the image of each service')
    .action(withSession(printProject))
}

/**
 * Reads the project's files, and prints their warnings.
 * @param named Services whose profiles are enabled.
 */
export async function readProject(session: CliSession, named: readonly string[] = []): Promise<Stack> {
  return await readStackFiles(session, (session.options as ProjectFlags).projectName, fileFlagsOf(session), named)
}

/** Like `readProject`, but prints nothing. */
export async function loadQuietly(session: CliSession, enable: readonly string[]): Promise<Stack> {
  const { loadProject } = await import('../../../../features/stacks/compose/load-project.js')
  const flags = fileFlagsOf(session)
  const supply = stackInputsOfFlags(session, (session.options as ProjectFlags).projectName, flags)
  return await loadProject({ ...supply, ...clusterLookups(session), enable }, dialectOptionsOf(flags), findDeployed(session))
}

/** The name of the project's stack. With `-p` or COMPOSE_PROJECT_NAME, it needs no files. */
export async function projectName(session: CliSession): Promise<string> {
  const { ComposeProject } = await import('../../../../features/stacks/compose/project.js')
  const flags = fileFlagsOf(session)
  const supply = stackInputsOfFlags(session, (session.options as ProjectFlags).projectName, flags)
  return await new ComposeProject(supply, 'services').name(dialectOptionsOf(flags), findDeployed(session))
}

/**
 * Loads the project without printing warnings, and without reading the files of its secrets and variables. As in Compose, `-p`
 * without `-f` reads no files, and COMPOSE_PROJECT_NAME needs none.
 */
export async function outlineProject(
  session: CliSession,
  named: readonly string[],
): Promise<{ readonly stack: string; readonly files?: StackOutline }> {
  const { ComposeProject } = await import('../../../../features/stacks/compose/project.js')
  const { projectName: name, file } = session.options as ProjectFlags
  if (name !== undefined && file === undefined) return { stack: await projectName(session) }
  const flags = fileFlagsOf(session)
  const project = new ComposeProject(
    { ...stackInputsOfFlags(session, name, flags), ...clusterLookups(session), enable: named },
    'services',
  )
  try {
    const { outline } = await project.choose(dialectOptionsOf(flags), findDeployed(session))
    return { stack: outline.name, files: outline }
  } catch (error) {
    if (!isSkeinError(error, 'ERR_SKEIN_INVALID_OPTION') || error.detail.option !== 'compose-file') throw error
    return { stack: await projectName(session) }
  }
}

/** `skein compose config`. Contacts no cluster. With `--quiet` it only validates. */
export async function printProject(session: CliSession): Promise<ExitCode> {
  const { activeServices, projectText, projectValue } = await import('../../../../features/stacks/compose/print-project.js')
  const { output } = session
  const {
    projectName: name,
    services,
    images,
  } = session.options as ProjectFlags & { readonly services?: boolean; readonly images?: boolean }
  const { parsed, outline } = await outlineFiles(session, name, fileFlagsOf(session))
  if (output.options.quiet) return exitCodes.done
  const printLines = (lines: readonly string[]) => output.bytes(Buffer.from(lines.map((line) => `${line}\n`).join('')))
  if (services) printLines(activeServices(parsed))
  else if (images) printLines(outline.services.flatMap(({ task }) => task.image ?? []))
  else if (output.options.format === 'table') output.bytes(Buffer.from(projectText(parsed)))
  else output.json(projectValue(parsed))
  return exitCodes.done
}

function fileFlagsOf(session: CliSession): FileFlags {
  const { file, profile, envFile, projectDirectory, reading } = session.options as ProjectFlags
  return { composeFile: file, profile, envFile, projectDirectory, reading, isCompose: true }
}
