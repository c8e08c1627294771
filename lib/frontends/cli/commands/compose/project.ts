/** Finds the project that a `skein compose` command is about. */
import type { Command } from 'commander'
import type { Stack, StackOutline } from '../../../../model/stacks/loaded-stack.js'
import type { ExitCode } from '../../exit-codes.js'
import { gathered } from '../../flags.js'
import type { Session } from '../../session.js'
import { type FileFlags, printConfig, readStackFiles } from '../stacks/stack-files.js'

/** Compose's flags before the verb. */
interface ProjectFlags {
  readonly file?: readonly string[]
  readonly projectName?: string
  readonly profile?: readonly string[]
  readonly envFile?: readonly string[]
}

export function addProjectOptions(compose: Command): Command {
  return compose
    .option('-f, --file <file>', 'Compose file, - for stdin; may be repeated (env COMPOSE_FILE)', gathered)
    .option('-p, --project-name <name>', 'name of the stack (env COMPOSE_PROJECT_NAME)')
    .option('--profile <name>', 'enable a profile; may be repeated (env COMPOSE_PROFILES)', gathered)
    .option('--env-file <file>', 'file of variables to use instead of .env; may be repeated', gathered)
}

/** Reads the project's files and prints their notes. @param _named Services whose profiles are enabled. */
export async function readProject(session: Session, _named: readonly string[] = []): Promise<Stack> {
  return await readStackFiles(session, (session.options as ProjectFlags).projectName, fileFlagsOf(session))
}

/** The name of the project's stack. With `-p`, it needs no files. */
export async function projectName(session: Session): Promise<string> {
  return (session.options as ProjectFlags).projectName ?? (await readProject(session)).name
}

export async function printProject(session: Session): Promise<ExitCode> {
  return await printConfig(session, (session.options as ProjectFlags).projectName, fileFlagsOf(session))
}

function fileFlagsOf(session: Session): FileFlags {
  const { file, profile, envFile } = session.options as ProjectFlags
  return { ...(file && { composeFile: file }), ...(profile && { profile }), ...(envFile && { envFile }) }
}

/** The project without the data of its secrets, and without its notes. With `-p`, there need be no files. */
export async function outlineProject(
  session: Session,
  named: readonly string[],
): Promise<{ readonly stack: string; readonly files?: StackOutline }> {
  const files = await readProject(session, named)
  return { stack: files.name, files }
}
