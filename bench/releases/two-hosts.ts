/** Two peers on loopback, whose proxies stand for two hosts. Clients enter at the manager, and the task runs on the worker. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type * as skein from '../../lib/index.js'
import { AppProcesses } from '../../test/cluster/features/coordination/app-processes.js'
import { freePort } from '../../test/support/ports.js'
import type { Commands } from '../apps/app.js'
import type { Role } from './hops.js'

export const hopsProgram = fileURLToPath(new URL('hops.js', import.meta.url))

export interface Network {
  readonly roundTripMs: number
  readonly megabits: number
}

export async function startHop(role: Role, ...numbers: readonly number[]) {
  const port = await freePort()
  const child = fork(hopsProgram, [role, ...numbers.map(String)], { env: { ...process.env, PORT: String(port) } })
  await once(child, 'message')
  return { port, [Symbol.dispose]: () => void child.kill() }
}

/** The service has the published port `port`, and a route on `httpPort`. */
export async function twoHosts(build: string, task: skein.ServiceSpec['task'], network?: Network) {
  const entry = pathToFileURL(join(build, 'index.js')).href
  const apps = new AppProcesses<Commands>(new URL('../apps/app.js', import.meta.url), { entry, httpsPort: 0 })
  const [port, httpPort, workerPort] = [await freePort(), await freePort(), await freePort()]
  const link = network && (await startHop('link', workerPort, network.roundTripMs, network.megabits))
  const stop = () => apps[Symbol.asyncDispose]().finally(() => link?.[Symbol.dispose]())
  try {
    // Without a directory, a peer's proxy and tasks end with it.
    const manager = await apps.add('manager', { dir: undefined, availability: 'drain', httpPort, publishAddress: '127.0.0.1' })
    const addresses = { listen: `127.0.0.1:${workerPort}`, advertise: `127.0.0.1:${link?.port ?? workerPort}` }
    await apps.add('worker', { dir: undefined, ...addresses, httpPort, publishAddress: '127.0.0.2' })
    const { connect }: typeof skein = await import(entry)
    await using client = await connect(await manager.call('invite', 'manager'))
    await client.services.create({ name: 'web', task, ports: [{ published: port }], routes: [{ host: 'web' }] })
    return { port, httpPort, managerPid: await manager.call('pid'), [Symbol.asyncDispose]: stop }
  } catch (error) {
    await stop()
    throw error
  }
}
