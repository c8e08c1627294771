/** Runs the test app as child processes, and stops them as a platform does. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import type { Teardown } from '../../../support/cluster.js'
import { instanceFile } from './journal.js'

const graceMs = 10_000
const time = (): string => new Date().toISOString().slice(11, 23)

export interface Instance {
  /** Resolves once `createPeer` has. Rejects if the process exits first. */
  ready(): Promise<Instance>
  readonly exited: Promise<unknown>
  /** What it has written to stderr. */
  log(): string
  /** Sends SIGTERM, and SIGKILL after the grace period. Rejects if the process has crashed. */
  stop(): Promise<void>
}

export function spawnInstance(t: Teardown, env: NodeJS.ProcessEnv): Instance {
  const child = fork(instanceFile, { env, execArgv: [], stdio: ['ignore', 'ignore', 'pipe', 'ipc'] })
  let log = ''
  child.stderr?.on('data', (data) => (log += `${time()} ${data}`))
  const exited = once(child, 'close')
  t.teardown(async () => void (child.kill('SIGKILL') && (await exited)))
  const isReady = Promise.race([once(child, 'message').then(() => true), exited.then(() => false)])
  const instance: Instance = {
    exited,
    log: () => log,
    async ready() {
      if (!(await isReady)) throw new Error(`an instance did not start: ${log}`)
      return instance
    },
    async stop() {
      if (!child.kill('SIGTERM')) throw new Error(`an instance has crashed: ${log}`)
      log += `${time()} SIGTERM\n`
      const timer = setTimeout(() => child.kill('SIGKILL'), graceMs)
      const [code, signal] = await exited
      log += `${time()} exit ${code ?? signal}\n`
      clearTimeout(timer)
    },
  }
  return instance
}
