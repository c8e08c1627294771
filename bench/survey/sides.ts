/** Starts the processes of skein's set-ups and of its rivals. Each runs once for the whole survey. */

import type { ChildProcess } from 'node:child_process'
import { subscribe } from 'node:diagnostics_channel'
import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import { type App, AppProcesses } from '../../test/cluster/features/coordination/app-processes.js'
import { eventually } from '../../test/support/cluster.js'
import { startRedis } from '../apps/redis.js'
import type { Commands } from './instance.js'
import type { RedisSettings } from './redis-library.js'

export const setUps = ['one', 'thread', 'follower', 'client'] as const
export const rivals = ['redis', 'replicated'] as const
export type SideName = (typeof setUps)[number] | (typeof rivals)[number]
export type Instance = App<Commands>

export interface Side {
  readonly name: SideName
  /** The app's instances. The load runs on the first. */
  readonly instances: readonly Instance[]
  /** All its Node processes. */
  readonly processes: readonly Instance[]
  /** @throws if the set-up is no longer what its name says */
  check?(): Promise<void>
}

const program = new URL('./instance.js', import.meta.url)
const synced = { appendonly: 'yes', appendfsync: 'always' }

/** Like `instance.call`, but rejects if the command has failed. */
export async function ask<Name extends keyof Commands>(instance: Instance, name: Name, argument?: Parameters<Commands[Name]>[0]) {
  const response = await instance.call(name, argument)
  const { failure } = (response ?? {}) as { readonly failure?: string }
  if (failure !== undefined) throw new Error(failure)
  return response
}

/** From now on, every child process and temporary directory ends with this process, also if a signal interrupts their start. */
export function cleanUpAtExit(): void {
  const [root, children] = [mkdtempSync(join(tmpdir(), 'skein-survey-')), [] as ChildProcess[]]
  process.env.TMPDIR = root
  subscribe('child_process', (message) => void children.push((message as { process: ChildProcess }).process))
  process.on('exit', () => {
    for (const child of children) child.kill('SIGKILL')
    rmSync(root, { recursive: true, force: true, maxRetries: 10 })
  })
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.on(signal, () => process.exit(128 + constants.signals[signal]))
}

export async function startSetUps(names: readonly SideName[]): Promise<readonly Side[]> {
  const sides: Side[] = []
  for (const name of ['one', 'thread'] as const)
    if (names.includes(name))
      sides.push(alone(name, await new AppProcesses<Commands>(program).add('manager', { thread: name === 'thread' })))
  if (!names.includes('follower') && !names.includes('client')) return sides
  const cluster = new AppProcesses<Commands>(program, { managers: 3 })
  await cluster.startManagers()
  const leader = await cluster.leader()
  const managers = [...cluster.apps.filter((app) => app !== leader), leader]
  const check = async (): Promise<void> => {
    if (!(await ask(leader, 'status')).leading) throw new Error('the leader has changed')
  }
  if (names.includes('follower')) sides.push({ name: 'follower', instances: managers, processes: managers, check })
  if (names.includes('client')) {
    const url = (await ask(leader, 'invite', 'worker')).replace(/@.*/, `@${await ask(leader, 'address')}`)
    const client = await cluster.fork({ connect: url })
    sides.push({ name: 'client', instances: [client], processes: [client, ...managers], check })
  }
  return sides
}

/** @param wait The command by which a write waits for a replica. */
export async function startRivals(names: readonly SideName[], server: string, wait: readonly string[]): Promise<readonly Side[]> {
  if (!rivals.some((name) => names.includes(name))) return []
  const [apps, sides] = [new AppProcesses<Commands>(program), [] as Side[]]
  const start = async (settings: Record<string, string>) => (await startRedis(settings, server)).connection
  const add = async (name: SideName, redis: RedisSettings) => sides.push(alone(name, await apps.fork({ redis })))
  const volatile = await start({})
  if (names.includes('redis')) await add('redis', { durable: await start(synced), volatile })
  if (names.includes('replicated')) {
    // Without the limit's removal, a replica that lags behind large values is dropped, and copies everything again.
    const durable = await start({ ...synced, 'repl-diskless-sync-delay': '0', 'client-output-buffer-limit': 'replica 0 0 0' })
    for (let count = 0; count < 2; count++) await start({ ...synced, replicaof: `${durable.host} ${durable.port}` })
    const primary = new (createRequire(import.meta.url)('ioredis').Redis)(durable)
    await eventually('two replicas', async () => (await primary.info('replication')).match(/state=online/g)?.length === 2)
    await primary.set('ready', '')
    await primary.call('WAIT', 2, 0)
    primary.disconnect()
    await add('replicated', { durable, volatile, wait })
  }
  return sides
}

function alone(name: SideName, instance: Instance): Side {
  return { name, instances: [instance], processes: [instance] }
}
