/** Other TCP proxies in front of the same server. Each has one thread, as skein's proxy has. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { HostPort } from '../../lib/base/host-port.js'
import { firstAnswer, requestOnce } from './cluster.js'

export interface Rival extends HostPort {
  readonly pid: number
  stop(): Promise<unknown>
}

export async function startBareProxy(at: HostPort, to: HostPort): Promise<Rival> {
  const program = `
    const net = require('net'), options = { allowHalfOpen: true, noDelay: true }
    net.createServer(options, (client) => {
      const server = net.connect({ ...options, host: '${to.host}', port: ${to.port} })
      client.on('error', () => server.destroy()).pipe(server).on('error', () => client.destroy()).pipe(client)
    }).listen(${at.port}, '${at.host}')`
  return await start(at, process.execPath, ['-e', program])
}

/** Undefined if HAProxy is not installed. */
export async function startHaproxy(at: HostPort, to: HostPort): Promise<Rival | undefined> {
  const dir = await mkdtemp(join(tmpdir(), 'skein-haproxy-'))
  const config = `
    global
      nbthread 1
      maxconn 400
    listen web
      mode tcp
      timeout connect 5s
      timeout client 60s
      timeout server 60s
      bind ${at.host}:${at.port}
      server web ${to.host}:${to.port}\n`
  try {
    await writeFile(join(dir, 'config'), config)
    return await start(at, 'haproxy', ['-db', '-q', '-f', join(dir, 'config')])
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  } finally {
    await rm(dir, { recursive: true })
  }
}

async function start(at: HostPort, file: string, args: readonly string[]): Promise<Rival> {
  const child = spawn(file, args, { stdio: ['ignore', 'ignore', 'inherit'], env: { PATH: `${process.env.PATH}:/usr/sbin` } })
  await once(child, 'spawn')
  const stop = async (): Promise<unknown> => child.kill('SIGKILL') && (await once(child, 'exit'))
  try {
    await firstAnswer(() => requestOnce(at))
  } catch (error) {
    await stop()
    throw error
  }
  return { ...at, pid: child.pid as number, stop }
}
