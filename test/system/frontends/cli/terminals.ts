/** Runs the `console` blocks of a page as a reader would: each in a shell of its own, in a clone whose path has a space. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { Test } from 'tap'
import { root } from '../../../support/documents.js'
import { eventually } from '../../../support/engine.js'

export const skip = ['bash', 'curl'].some((program) => spawnSync(program, ['--version']).error) && 'needs bash and curl'

export function consoleBlocks(text: string): string[] {
  return [...text.matchAll(/```console\n(.*?)```/gs)].map(([, lines]) => lines as string)
}

export interface Terminal {
  readonly out: string
  readonly err: string
  readonly exitCode: Promise<unknown>
  /** Resolves when the output has the text, or the shell has ended. */
  prints(text: string): Promise<unknown>
  /** Presses Ctrl-C, and resolves to the exit code. */
  interrupt(): Promise<unknown>
}

/** Returns a function that opens a terminal in a new clone, and types the lines of a block. */
export function terminalsOf(t: Test, variables: Readonly<Record<string, string>>): (lines: string) => Terminal {
  const dir = t.testdir({ 'a clone': {}, bin: { skein: t.fixture('symlink', join(root, 'dist', 'npm', 'cli.js')) } })
  const cwd = join(dir, 'a clone')
  for (const name of ['dist', 'examples']) symlinkSync(join(root, name), join(cwd, name))
  const PATH = `${join(dir, 'bin')}:${dirname(process.execPath)}:${process.env.PATH}`
  // After an interruption, the runner finds the shell by its TMPDIR.
  const env = { PATH, TMPDIR: tmpdir(), ...variables }
  return (lines) => {
    const script = `shopt -s expand_aliases; set -e; trap : INT\n${lines.replace(/^\$ /gm, '')}`
    const shell = spawn('bash', ['-c', script], { cwd, env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
    const terminal = { out: '', err: '', exitCode: once(shell, 'close').then(([code]): unknown => code) }
    shell.stdout.on('data', (chunk) => (terminal.out += chunk))
    shell.stderr.on('data', (chunk) => (terminal.err += chunk))
    const interrupt = (): Promise<unknown> => {
      if (shell.exitCode === null && shell.pid !== undefined) process.kill(-shell.pid, 'SIGINT')
      return terminal.exitCode
    }
    const prints = (text: string) => eventually(text, () => terminal.out.includes(text) || shell.exitCode !== null)
    return Object.assign(terminal, { interrupt, prints })
  }
}
