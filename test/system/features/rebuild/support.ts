/**
 * Helpers for the disaster recovery tests. They run the skein CLI for test hosts, each of which is a network namespace with its
 * own Docker engine.
 */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { eventually, type TestEngine } from '../../../support/engine.js'
import { cliFile } from '../../../support/lab-peer.js'

export const passphrase = 'a long passphrase'

type Env = Readonly<Record<string, string>>

/**
 * Returns a function that runs a skein command against the named peer. The backup passphrase goes to stdin, because in the
 * environment it would also encrypt the peer's keys.
 */
export function skeinAt(engine: TestEngine, name: string, env: Env = {}) {
  return (line: string, input = passphrase): Promise<{ readonly code: unknown; readonly text: string }> =>
    new Promise((resolve) => {
      const options = { env: { ...process.env, ...env, SKEIN_DIR: join(engine.dir, name) } }
      const child = execFile(process.execPath, [cliFile, ...line.split(' ')], options, (error, out, err) =>
        resolve({ code: error?.code ?? 0, text: out + err }),
      )
      child.stdin?.on('error', () => {}).end(`${input}\n`) // most commands read nothing
    })
}

/** Starts `skein up` with these flags, and returns at once. */
export function startUp(
  t: { teardown(end: () => unknown): void },
  engine: TestEngine,
  name: string,
  flags: string,
  env: Env = {},
  input = passphrase,
) {
  const { machine, dir, socket } = engine
  const nodeFlags = ['--name', name, '--dir', join(dir, name), '--listen', `${machine.address}:7946`]
  const child = machine.spawn(process.execPath, [cliFile, 'up', ...nodeFlags, ...flags.split(' ')], {
    env: { ...process.env, ...env, DOCKER_HOST: `unix://${socket}` },
  })
  child.stdin?.on('error', () => {}).end(`${input}\n`)
  const exited = once(child, 'close').then(([code]) => code as number | null)
  let output = ''
  for (const stream of [child.stdout, child.stderr])
    stream?.on('data', (data) => {
      output += data
    })
  const kill = (): Promise<unknown> => (child.kill('SIGKILL') ? exited : Promise.resolve())
  t.teardown(kill)
  return {
    pid: child.pid as number,
    exited,
    kill,
    output: () => output,
    prints: (pattern: RegExp, timeoutMs?: number) =>
      eventually(`${name} says ${pattern}`, () => pattern.exec(output), timeoutMs).catch((cause: unknown) => {
        throw new Error(`${name} has not said ${pattern}, but:\n${output}`, { cause })
      }),
  }
}

/** Kills and removes all running containers, to imitate a power cut. */
export async function killContainers({ docker }: TestEngine): Promise<void> {
  await Promise.allSettled((await docker.listContainers()).map(({ Id }) => docker.getContainer(Id).remove({ force: true })))
}
