/**
 * The fixture of the dashboard tests. Importing it starts a manager and a worker that each serve the dashboard, and a service
 * `web` whose label and logs contain HTML markup.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t from 'tap'
import { createPeer, inlineDriver, processDriver } from '../../../../lib/index.js'
import type { InlineFunction } from '../../../../lib/runtime/drivers/inline/inline-driver.js'
import { cliFile } from '../../../support/lab-peer.js'

export const markup = '<img src=x onerror=alert(1)>'
const greet: InlineFunction = async ({ log, task, signal }) => {
  log(`hello from ${task.slot} ${markup}`)
  await once(signal, 'abort')
}

export const cleanups: (() => unknown)[] = []
t.teardown(async () => {
  for (const step of cleanups.reverse()) await step()
})
export const dir = await mkdtemp(join(tmpdir(), 'skein-dashboard-'))
cleanups.push(() => rm(dir, { recursive: true }))

/** Spawns the CLI. `next()` reads its next line of JSON, and `end(signal)` stops it and resolves to the exit code. */
export function skein(...args: string[]) {
  const child = spawn(process.execPath, [cliFile, ...args, '--format', 'json'], { stdio: ['ignore', 'pipe', 'ignore'] })
  const exited = once(child, 'exit')
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  const end = async (signal: NodeJS.Signals): Promise<unknown> => {
    child.kill(signal)
    return (await exited)[0]
  }
  cleanups.push(() => end('SIGKILL'))
  return { end, next: async () => JSON.parse((await lines.next()).value ?? '') }
}

async function start(name: string, join?: string) {
  const peer = await createPeer({ name, join, dashboard: {}, drivers: [inlineDriver({ functions: { greet } }), processDriver()] })
  cleanups.push(() => peer.stop())
  return peer
}

export async function up(name: string, ...flags: string[]) {
  const { end, next } = skein('up', '--name', name, '--dir', join(dir, name), '--invite', ...flags)
  return { end, ...(await next()) }
}

export const manager = await start('m1')
export const invite = { manager: await manager.invite('manager'), worker: await manager.invite('worker') }
export const worker = await start('w1', invite.worker)
export const task = { driver: 'inline', command: ['greet'] }
await manager.services.create({ name: 'web', labels: { note: markup }, task, mode: { replicas: 2 }, update: { monitorMs: 50 } })
