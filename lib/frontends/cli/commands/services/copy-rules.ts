/** Parses the arguments of `cp`, and decides where the copied files go, by the rules of `docker cp`. No I/O happens here. */
import { SkeinError } from '../../../../base/errors.js'
import type { PathStat } from '../../../../model/tasks/task-io.js'

export interface CopyRequest {
  readonly direction: 'in' | 'out'
  /** A task or a service. */
  readonly ref: string
  /** Absolute, with its trailing `/` or `/.`. */
  readonly remote: string
  /** `-` stands for a tar stream. */
  readonly local: string
}

interface Side {
  readonly path: string
  readonly type: PathStat['type']
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function copyRequestOf(source: string, destination: string, platform = process.platform): CopyRequest {
  const [from, to] = [parseRemotePath(source, platform), parseRemotePath(destination, platform)]
  if (from !== undefined && to === undefined && destination !== '') return { direction: 'out', ...from, local: destination }
  if (to !== undefined && from === undefined && source !== '') return { direction: 'in', ...to, local: source }
  const message = 'cp: expected one NAME:PATH and one local path; write a local path that has a colon as ./PATH'
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'source' })
}

function parseRemotePath(argument: string, platform: string): Pick<CopyRequest, 'ref' | 'remote'> | undefined {
  if (platform === 'win32' && /^[a-z]:[\\/]/i.test(argument)) return undefined
  const [, ref, path = ''] = /^([^./\\:][^/\\:]*):(.+)$/s.exec(argument) ?? []
  return ref === undefined ? undefined : { ref, remote: path.startsWith('/') ? path : `/${path}` }
}

/** A path that ends in `/` or `/.` must be a directory, so a link there is followed. */
export function namesDirectory(path: string): boolean {
  return /(?:^|[/\\])\.{1,2}$|[/\\]$/.test(path)
}

/**
 * `inside`: the copy keeps its name inside the destination. `onto`: the destination is the copy.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION
 */
export function copyModeOf(source: Side, destination: Side): 'inside' | 'onto' {
  if (source.type === 'missing') throw missingPathError(source.path)
  const isDirectory = source.type === 'directory'
  if (!isDirectory && namesDirectory(source.path)) throw copyError(`${source.path} is not a directory`)
  if (destination.type === 'directory')
    return isDirectory && /(?:^|[/\\])\.{1,2}[/\\]*$|^\/+$/.test(source.path) ? 'onto' : 'inside'
  if (isDirectory && destination.type !== 'missing') throw copyError(`cannot copy a directory to the file ${destination.path}`)
  if (!isDirectory && namesDirectory(destination.path)) throw copyError(`${destination.path} is not a directory`)
  return 'onto'
}

export function missingPathError(path: string): SkeinError {
  return new SkeinError('ERR_SKEIN_NOT_FOUND', `cp: ${path} does not exist`, { kind: 'path', ref: path })
}

export function copyError(reason: string): SkeinError {
  return new SkeinError('ERR_SKEIN_PRECONDITION', `cp: ${reason}`, { what: 'files', reason: 'task-access-failed' })
}
