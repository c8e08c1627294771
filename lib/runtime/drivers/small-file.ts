import { closeSync, openSync, readSync } from 'node:fs'

const buffer = Buffer.allocUnsafeSlow(8_192)

/**
 * The first 8 KiB of a file in /proc or /sys, or undefined if it cannot be read. Such a file is in memory, and one synchronous read
 * costs a fraction of what `readFile` does.
 */
export function readSmallFile(path: string): string | undefined {
  let fd: number | undefined
  try {
    fd = openSync(path, 'r')
    return buffer.toString('latin1', 0, readSync(fd, buffer, 0, buffer.length, null))
  } catch {
    return undefined // the process or the cgroup has ended, or the system has no such file
  } finally {
    if (fd !== undefined) closeSync(fd)
  }
}

/** The number after a name at the start of a line, as in `memory.stat` and `/proc/PID/io`. */
export function numberAfter(name: string, text = ''): number | undefined {
  const digits = new RegExp(`^${name}:?\\s+(\\d+)`, 'm').exec(text)?.[1]
  return digits === undefined ? undefined : Number(digits)
}
