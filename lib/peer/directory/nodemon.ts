/**
 * Warns if the app runs under nodemon and the peer's directory is watched. nodemon restarts an app when a `.json` file changes,
 * and each start of a peer writes some, which causes a restart loop.
 */
import { readFile } from 'node:fs/promises'
import { isAbsolute, relative, sep } from 'node:path'
import type { Logger } from '../../base/logger.js'

interface Start {
  /** Relative to the working directory. */
  readonly dir: string
  /** The command lines that led to this process. */
  readonly commands: readonly string[]
  /** nodemon's settings, as JSON. */
  readonly settings: string
}

/** Returns the warning, or undefined if nodemon is not in use or does not watch the directory's JSON files. */
export function nodemonWarning({ dir, commands, settings }: Start): string | undefined {
  const parts = dir.split(sep)
  const command = commands.filter(isNodemon).join(' ')
  if (command === '' || isAbsolute(dir) || parts.some((part) => part.startsWith('.') || part === 'node_modules')) return undefined
  const valuesOf = (option: string): string[] => {
    const flags = command.matchAll(new RegExp(` (?:-${option[0]}|--${option})[ =](\\S+)`, 'g'))
    const fields = settings.matchAll(new RegExp(`"${option}"\\s*:\\s*(\\[[^\\]]*|"[^"]*)`, 'g'))
    return [...flags, ...fields].flatMap(([, values = '']) => values.match(/[^\s,"'[]+/g) ?? [])
  }
  const covers = (pattern: string): boolean =>
    pattern.split('/').some((part) => parts.includes(part)) || /^[.*/]+(json)?$/.test(pattern)
  const [watched, extensions] = [valuesOf('watch'), valuesOf('ext')]
  if (valuesOf('ignore').some(covers) || (watched.length > 0 && !watched.some(covers))) return undefined
  if (extensions.length > 0 && !extensions.some((each) => /json|\*/.test(each))) return undefined
  return `nodemon restarts this app whenever skein writes to ${dir}; run nodemon --ignore ${dir}/, or use a hidden directory such as .skein`
}

/** Never rejects. Without /proc, nodemon is detected only through the environment variables of the shell and npm. */
export async function warnOfNodemon(dir: string, logger: Pick<Logger, 'warn'>): Promise<void> {
  // nodemon may start the app through a shell.
  const grandparent = /^PPid:\s*(\d+)/m.exec(await textOf(`/proc/${process.ppid}/status`))?.[1]
  const lines = await Promise.all([process.ppid, grandparent].map((pid) => textOf(`/proc/${pid}/cmdline`)))
  const commands = [...lines, process.env._, process.env.npm_lifecycle_script].map((line = '') => line.replaceAll('\0', ' '))
  if (!commands.some(isNodemon)) return
  const settings = (await textOf('nodemon.json')) || ((await textOf('package.json')).split('"nodemonConfig"')[1] ?? '')
  const message = nodemonWarning({ dir: relative('.', dir), commands, settings })
  if (message !== undefined) logger.warn({}, message)
}

function isNodemon(command: string): boolean {
  return /(^|[\s/\\])nodemon(\.js)?(\s|$)/.test(command)
}

function textOf(path: string): Promise<string> {
  return readFile(path, 'utf8').catch(() => '') // a missing file says nothing
}
