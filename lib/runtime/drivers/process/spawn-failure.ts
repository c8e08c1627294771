/** Turns the bare error code of a program that could not start into a message with the cause and a hint. */
import { closeSync, existsSync, openSync, readSync } from 'node:fs'
import { isError } from '../../../base/errors.js'
import { sumBy } from '../../../base/values/sum.js'
import { type ReadyCommand, tooLongFor } from './command.js'

/** Keeps the error's `code`. */
export function explainSpawnError(error: unknown, command: ReadyCommand, env: Readonly<Record<string, string>>): unknown {
  if (!isError(error) || !('code' in error)) return error
  const message = messageFor(String(error.code), command, env)
  return message === undefined
    ? error
    : Object.assign(new Error(`${message} (${error.code})`, { cause: error }), { code: error.code })
}

/**
 * Why a script with Windows line ends has exited at once. If its first line has an argument, the carriage return is part of that:
 * `env` then finds no program (127), and a shell refuses its option (2).
 */
export function explainExit(code: number, { name, file }: ReadyCommand): string | undefined {
  if (code !== 127 && code !== 2) return undefined
  const line = firstLineOf(file)
  const isBroken = code === 127 ? /^#!\s*\S*\/env +[^ ]+\r$/.test(line) : /^#!\s*\S*sh +-\S+\r$/.test(line)
  return isBroken ? `exited with code ${code}; ${lineEndsText(name, file)}` : undefined
}

function lineEndsText(name: string, file: string): string {
  return `command "${name}" has Windows line ends (CRLF), which break its first line; convert them to LF, such as with dos2unix ${file}`
}

function messageFor(
  code: string,
  { file, name, args, workingDir }: ReadyCommand,
  env: Readonly<Record<string, string>>,
): string | undefined {
  const program = `command "${name}"`
  switch (code) {
    case 'ENOENT': {
      if (!existsSync(workingDir)) return `working directory ${workingDir} does not exist on this node any more`
      if (!existsSync(file)) return `${program} is not there any more (${file})`
      const interpreter = interpreterIn(firstLineOf(file))
      if (interpreter?.endsWith('\r')) return lineEndsText(name, file)
      return interpreter === undefined
        ? `${program} was built for another system: the loader that it needs is not on this node (${file})`
        : `${program} is a script for ${interpreter}, which is not on this node (first line of ${file})`
    }
    case 'EACCES':
      return `${program} may not be run: ${file}, the program in its first line, or a directory above them cannot be executed by this user, or lies on a file system mounted noexec`
    case 'ENOEXEC':
      return `${program} is not executable on this machine: a script needs a first line like #!/bin/sh, anything else to be built for ${process.arch} (${file})`
    case 'E2BIG': {
      const tooLong = tooLongFor([name, ...args], env)
      if (tooLong !== undefined) return tooLong
      const bytes = sumBy([...args, ...Object.entries(env).map((pair) => pair.join('='))], (text) => Buffer.byteLength(text) + 1)
      return `arguments and variables of ${program} take ${bytes} bytes together, more than this node allows (on Linux a quarter of \`ulimit -s\`): hand long ones over as configs`
    }
    case 'EAGAIN':
      return `this node may start no more processes: raise the pids limit of its container or service, or \`ulimit -u\``
    default:
      return undefined
  }
}

/** The interpreter in a script's `#!PATH …` line. As for the kernel, a carriage return is part of the name. */
function interpreterIn(line: string): string | undefined {
  return /^#![ \t]*([^ \t]+)/.exec(line)?.[1]
}

function firstLineOf(file: string): string {
  try {
    const [handle, start] = [openSync(file, 'r'), Buffer.alloc(256)]
    try {
      readSync(handle, start)
    } finally {
      closeSync(handle)
    }
    return start.toString('latin1').split(/[\n\0]/)[0] as string
  } catch {
    return '' // the file may be executable but not readable
  }
}
