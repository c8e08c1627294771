/** `skein task cp`: copies files between this machine and a running container. */
import { lstat, realpath, stat } from 'node:fs/promises'
import { basename, dirname, join, posix, resolve } from 'node:path'
import type { Command } from 'commander'
import { SkeinError } from '../../../../base/errors.js'
import type { PathStat } from '../../../../model/tasks/task-io.js'
import type { Task, Tasks } from '../../../../protocol/contract/tasks.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { printable } from '../../print/print.js'
import type { CliSession } from '../../session.js'
import { type CopyRequest, copyError, copyModeOf, copyRequestOf, missingPathError, namesDirectory } from './copy-rules.js'

export interface CopyFlags {
  readonly followLink?: boolean
}

interface Copy extends CopyRequest, CopyFlags {
  readonly session: CliSession
  readonly tasks: Tasks
}

export function addCopyOptions(command: Command): Command {
  return command.option('-L, --follow-link', 'if the source is a symbolic link, copy what it leads to')
}

export async function copyOfTask(session: CliSession, source: string, destination: string, flags: CopyFlags): Promise<ExitCode> {
  const request = copyRequestOf(source, destination)
  const { tasks } = await session.cluster()
  const hint = `name one, such as ${request.ref}.1`
  const task = request.ref.includes('.')
    ? await tasks.get(request.ref, session.call)
    : requireSingleReplica(request.ref, await runningTasksOf(session, request.ref), hint)
  return await copyTaskFiles(session, { ...request, ref: task.id }, flags)
}

/**
 * Returns a service's starting and running tasks, ordered by slot (replica number). During an update, a slot's newest task comes
 * first.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if there are none
 */
export async function runningTasksOf(session: CliSession, service: string): Promise<readonly [Task, ...Task[]]> {
  const { items } = await (await session.cluster()).tasks.list({ service }, session.call)
  const [first, ...rest] = items
    .filter(({ observed, desired, away }) => ['starting', 'running'].includes(observed) && desired === 'running' && !away)
    .sort((a, b) => a.slot - b.slot || b.generation - a.generation)
  if (first !== undefined) return [first, ...rest]
  throw new SkeinError('ERR_SKEIN_PRECONDITION', `service ${service} has no running task; see \`skein service ps ${service}\``, {
    what: 'task is not running',
    reason: 'task-not-running',
  })
}

export function requireSingleReplica(service: string, [first, ...others]: readonly [Task, ...Task[]], hint: string): Task {
  if (others.every(({ slot }) => slot === first.slot)) return first
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${service} has ${others.length + 1} running tasks; ${hint}`, {
    option: 'index',
  })
}

/** @param request Its `ref` is a task's id, so that all steps reach the same container. */
export async function copyTaskFiles(
  session: CliSession,
  request: CopyRequest,
  { followLink = false }: CopyFlags,
): Promise<ExitCode> {
  const { tasks } = await session.cluster()
  await (request.direction === 'in' ? copyIn : copyOut)({ ...request, followLink, session, tasks })
  return exitCodes.done
}

async function copyOut(copy: Copy): Promise<void> {
  const { session, tasks, ref, remote, local, followLink } = copy
  const { deps, signal } = session
  const source = await statRemote(copy, remote, followLink || namesDirectory(remote) ? 'follow' : 'keep')
  if (local === '-') {
    if (source.type === 'missing') throw missingPathError(remote)
    for await (const chunk of tasks.readArchive(ref, remote.endsWith('/.') ? `${source.path}/.` : source.path, { signal })) {
      deps.stdout.write(chunk)
      await deps.stdout.ready()
    }
    return
  }
  const destination = await statLocal(resolve(deps.cwd, local), 'follow')
  // `inside` puts the copy in the destination directory under its own name. With `onto`, the destination is the copy.
  const location = copyModeOf({ ...source, path: remote }, { ...destination, path: local })
  const target = location === 'inside' ? join(destination.path, posix.basename(posix.resolve(remote))) : destination.path
  if ((await statLocal(dirname(target), 'follow')).type !== 'directory') throw missingPathError(dirname(target))
  const { unpackCopy } = await import('../../../../runtime/files/copy/index.js')
  for (const path of await unpackCopy(tasks.readArchive(ref, source.path, { signal }), posix.basename(source.path), target))
    warnOfLeftOut(session, path)
}

async function copyIn(copy: Copy): Promise<void> {
  const { session, tasks, ref, remote, local, followLink } = copy
  const { deps, signal } = session
  const destination = await statRemote(copy, remote, 'follow')
  let written = destination.path
  if (local === '-') {
    const input = deps.openInput?.('plain')
    const archive = (input?.items ?? new Uint8Array()) as AsyncIterable<Uint8Array>
    await tasks.writeArchive(ref, destination.path, archive, { signal }).finally(() => input?.close())
  } else {
    const input = resolve(deps.cwd, local)
    const source = await statLocal(input, followLink || namesDirectory(local) ? 'follow' : 'keep')
    const location = copyModeOf({ ...source, path: local }, { ...destination, path: remote })
    if (location === 'inside') written = posix.join(destination.path, basename(input))
    // A directory that only receives the contents of another keeps its mode and its owner.
    const isFilled = location === 'onto' && destination.type === 'directory'
    const [dir, name] = isFilled ? [written, ''] : [posix.dirname(written), posix.basename(written)]
    const { packCopy } = await import('../../../../runtime/files/copy/index.js')
    const archive = packCopy(source.path, name, (path) => warnOfLeftOut(session, path))
    await tasks.writeArchive(ref, dir, archive, { signal })
  }
  if (!(await tasks.statPath(ref, written, { signal })).isMounted)
    session.output.warn(`${printable(written)} is not in a volume, so the copy is lost with this container, as in an update`)
}

async function statRemote({ session: { signal }, tasks, ref }: Copy, input: string, links: 'follow' | 'keep') {
  const path = posix.resolve(input)
  const { type, linkTarget } = await tasks.statPath(ref, path, { signal })
  if (links === 'keep' || linkTarget === undefined) return { path, type }
  return { path: posix.resolve('/', linkTarget), type: (await tasks.statPath(ref, linkTarget, { signal })).type }
}

async function statLocal(path: string, links: 'follow' | 'keep'): Promise<{ path: string; type: PathStat['type'] }> {
  const found = await (links === 'follow' ? stat : lstat)(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT' && error.code !== 'ENOTDIR') throw error
  })
  if (found === undefined) return { path, type: 'missing' }
  if (found.isSymbolicLink()) return { path, type: 'link' }
  if (!found.isDirectory() && !found.isFile()) throw copyError(`${path} is no file or directory; use - for a tar stream`)
  return { path: await realpath(path), type: found.isDirectory() ? 'directory' : 'file' }
}

function warnOfLeftOut({ output }: CliSession, path: string): void {
  output.warn(`${printable(path)} is a device, a pipe or a socket, and is not copied`)
}
