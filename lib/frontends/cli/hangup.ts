/**
 * Detects whether this process was started to outlive its terminal (`nohup`). Node resets signal dispositions before our code
 * runs, so an ignored SIGHUP must be inferred from other evidence.
 */
import { readFileSync } from 'node:fs'

export interface HangupEvidence {
  /** `/proc/PID/status` of this process and of its parent; undefined where there is none. */
  readonly own: string | undefined
  readonly parent: string | undefined
  /** `/proc/self/fdinfo/0`. */
  readonly stdin: string | undefined
  /** What shells put into the variable `_`: the command that they started. */
  readonly command: string | undefined
}

/**
 * A child inherits an ignored SIGHUP from its parent. `nohup` replaces itself with this process but leaves two traces: shells
 * name it in `_`, and it replaces a terminal on stdin with a write-only file.
 */
export function outlivesTerminal({ own, parent, stdin, command }: HangupEvidence): boolean {
  const isNohup = command !== undefined && /(^|\/)nohup$/.test(command)
  return ignoresHangup(own) || ignoresHangup(parent) || isNohup || isWriteOnly(stdin)
}

/** Bit 0 of the mask is signal 1, SIGHUP (proc(5)). */
function ignoresHangup(status: string | undefined): boolean {
  const mask = /^SigIgn:\s*([0-9a-f]+)$/m.exec(status ?? '')?.[1]
  return mask !== undefined && (Number.parseInt(mask.slice(-1), 16) & 1) === 1
}

/** The last octal digit of the flags is the access mode; 1 is O_WRONLY (open(2)). */
function isWriteOnly(fdinfo: string | undefined): boolean {
  return /^flags:\s*[0-7]*([0-7])$/m.exec(fdinfo ?? '')?.[1] === '1'
}

export function readHangupEvidence(): HangupEvidence {
  return {
    own: textOf('/proc/self/status'),
    parent: textOf(`/proc/${process.ppid}/status`),
    stdin: textOf('/proc/self/fdinfo/0'),
    command: process.env._,
  }
}

function textOf(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return undefined // not Linux, or another user's process
  }
}
