/** Docker's short forms of mounts, shared by stack files and flags. */

import { isWindowsPath, nodePath, resolve } from '../../../../base/paths.js'
import type { Mount, TmpfsMount } from '../../../../model/data/mount.js'
import { tmpfsOptionForm } from '../../../../model/data/mount.js'
import { parseMemoryBytes } from './memory.js'

export const propagations = ['private', 'rprivate', 'shared', 'rshared', 'slave', 'rslave'] as const

/** The directories that `.` and `~` stand for. */
export interface BaseDirs {
  readonly dir: string | undefined
  readonly home: string | undefined
}

export interface ParsedMount<Kind> {
  readonly mount: Kind
  /** Valid options that have no effect. */
  readonly ignored: readonly string[]
}

const withoutEffect = ['z', 'Z', 'cached', 'delegated', 'consistent']
const volumeOptions = ['ro', 'rw', 'nocopy', ...propagations, ...withoutEffect]

/** The target must follow, because `c:/data` alone mounts the volume `c`. */
const windowsSourceForm = /^((?:[a-z]:[\\/]|\\\\)[^:]*):(\/.*)$/is

/**
 * Parses `[SOURCE:]TARGET[:OPTIONS]`, or returns undefined. A source is a path if it begins with `/`, `.` or `~`, or on Windows
 * with a drive or a server.
 */
export function parseVolume(text: string, bases: BaseDirs): ParsedMount<Mount> | undefined {
  const [, windowsSource, rest = text] = (isWindowsPath(bases.dir ?? '') && windowsSourceForm.exec(text)) || []
  const parts = [windowsSource ?? [], rest.split(':')].flat()
  const isAnonymous = parts.length === 1 || (parts.length === 2 && volumeOptions.includes(parts[1] as string))
  const [source, target, optionsText, excess] = isAnonymous ? [undefined, ...parts] : parts
  const options = optionsText ? optionsText.split(',') : []
  if (!target || source === '' || excess !== undefined || options.some((each) => !volumeOptions.includes(each))) return undefined
  const ignored = options.filter((option) => withoutEffect.includes(option))
  const common = { target, ...(options.includes('ro') && { readOnly: true }) }
  if (source === undefined || (windowsSource === undefined && !/^[/.~]/.test(source)))
    return {
      mount: { type: 'volume', ...(source && { source }), ...common, ...(options.includes('nocopy') && { noCopy: true }) },
      ignored,
    }
  const propagation = propagations.find((each) => options.includes(each))
  // Compose files rely on `./data` being created. A missing absolute path is an error, as in Swarm.
  const more = { ...(propagation && { propagation }), ...(/^[.~]/.test(source) && { createSource: true }) }
  return { mount: { type: 'bind', source: hostPath(source, bases), ...common, ...more }, ignored }
}

/** Parses `TARGET[:size=64m,mode=1777,ro,exec,uid=1000]`. */
export function parseTmpfs(text: string): ParsedMount<TmpfsMount> {
  const [target = '', options] = text.split(':')
  let mount: TmpfsMount = { type: 'tmpfs', target }
  const ignored: string[] = []
  for (const option of options?.split(',') ?? []) {
    const [key, value = ''] = option.split('=')
    const sizeBytes = key === 'size' ? parseMemoryBytes(value) : undefined
    if (sizeBytes !== undefined) mount = { ...mount, sizeBytes }
    else if (key === 'mode' && /^[0-7]{3,5}$/.test(value)) mount = { ...mount, mode: Number.parseInt(value, 8) }
    else if (option === 'ro') mount = { ...mount, readOnly: true }
    else if (tmpfsOptionForm.test(option)) mount = { ...mount, options: [...(mount.options ?? []), option] }
    // These four are the engine's defaults.
    else if (!['rw', 'noexec', 'nosuid', 'nodev'].includes(option)) ignored.push(option)
  }
  return { mount, ignored }
}

/** The source of a bind mount, in the path syntax of the nodes. */
export function hostPath(path: string, bases: BaseDirs): string {
  const absolute = clientPath(path, bases)
  return isWindowsPath(bases.dir ?? '') ? nodePath(absolute) : absolute
}

/**
 * Makes a path absolute on the client. If the base directory is unknown, the path is returned unchanged, and fails validation
 * later.
 */
export function clientPath(path: string, { dir, home = '~' }: BaseDirs): string {
  if (path === '~' || path.startsWith('~/') || (isWindowsPath(home) && path.startsWith('~\\'))) return `${home}${path.slice(1)}`
  return path.startsWith('/') || dir === undefined ? path : resolve(dir, path)
}
