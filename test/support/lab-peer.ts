/**
 * Runs `skein up` as a child process with a test Docker engine. It runs on that engine's machine, a network namespace in the
 * tests' sandbox (the lab).
 */
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { TestEngine } from './engine.js'

export const cliFile = fileURLToPath(new URL('../../npm/cli.js', import.meta.url))

export interface LabPeer {
  readonly id: string
  readonly pid: number
  /** The URLs with which another peer joins the cluster in each role. Only a manager has them. */
  readonly invite?: { readonly manager: string; readonly worker: string }
  /** What it has logged so far. */
  stderr(): string
  /** Resolves with the exit code. */
  end(signal: 'SIGTERM' | 'SIGKILL'): Promise<unknown>
}

/** A second call with the same engine and name starts the same node again. */
export async function upInLab(
  engine: Pick<TestEngine, 'machine' | 'dir' | 'socket'>,
  name: string,
  flags: readonly string[] = [],
  program = cliFile,
): Promise<LabPeer> {
  const { machine, dir, socket } = engine
  const nodeFlags = ['--name', name, '--dir', `${dir}/${name}`, '--listen', `${machine.address}:7946`]
  const child = machine.spawn(process.execPath, [program, 'up', ...nodeFlags, '--invite', '--format', 'json', ...flags], {
    env: { ...process.env, DOCKER_HOST: `unix://${socket}` },
  })
  const exited = once(child, 'exit')
  const errors: unknown[] = []
  child.stderr?.on('data', (data) => errors.push(data))
  const [line] = await Promise.race([once(createInterface(child.stdout as NodeJS.ReadableStream), 'line'), exited])
  if (!String(line).includes('"ready"')) throw new Error(`${name} did not start: ${line} ${errors.join('')}`)
  return {
    ...(JSON.parse(line) as LabPeer),
    pid: child.pid as number,
    stderr: () => errors.join(''),
    async end(signal) {
      child.kill(signal)
      return (await exited)[0]
    },
  }
}
