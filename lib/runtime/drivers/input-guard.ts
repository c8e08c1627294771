/**
 * Kills a command with piped input if the peer crashes. A crash closes the peer's connections, which the command would mistake
 * for the end of its input. So a small shell holds the connection open too, and kills the command before closing it. A regular
 * end-of-file still arrives, because shutdown(2) acts on the connection, whoever else holds it.
 */
import { spawn } from 'node:child_process'
import type { Socket } from 'node:net'
import type { Writable } from 'node:stream'

/** A line releases the shell. End-of-file means that the peer has exited. */
const script = `trap '' HUP INT TERM; read -r _ || "$@"`

/** Call it before the first write. @param input A socket. @param kill The command line that kills its reader. */
export function guardInput(input: Writable, kill: readonly string[]): void {
  if (!input.writable) return
  const shell = spawn('/bin/sh', ['-c', script, 'skein-input-guard', ...kill], {
    detached: true,
    cwd: '/',
    env: { ELECTRON_RUN_AS_NODE: '1' },
    stdio: ['pipe', 'ignore', 'ignore', input],
  })
  // On a host without a shell, the command runs unguarded.
  shell.on('error', () => {}).unref()
  const control = shell.stdin as Socket | undefined
  control?.on('error', () => {}).unref()
  const release = (): void => {
    if (control?.writable) control.end('\n')
  }
  input.once('finish', release).once('close', release)
}

export function groupKiller(group: number): readonly string[] {
  return ['kill', '-s', 'KILL', '--', `-${group}`]
}
