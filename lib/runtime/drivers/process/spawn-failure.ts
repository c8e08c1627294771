/** Turns the bare error code of a failed spawn into a message with the cause and a hint. */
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
      const interpreter = interpreterOf(file)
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

/** The interpreter in a script's `#!PATH …` line. */
function interpreterOf(file: string): string | undefined {
  try {
    const [handle, start] = [openSync(file, 'r'), Buffer.alloc(256)]
    try {
      readSync(handle, start)
    } finally {
      closeSync(handle)
    }
    return /^#!\s*(\S+)/.exec(start.toString('latin1'))?.[1]
  } catch {
    return undefined // the file may be executable but not readable
  }
}
