/** Other TCP proxies in front of the same server. Each has one thread, as skein's proxy has. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { HostPort } from '../../lib/base/host-port.js'
import { firstResponse, requestOnce } from './cluster.js'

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
  return await startRival(at, process.execPath, ['-e', program])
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
    return await startRival(at, 'haproxy', ['-db', '-q', '-f', join(dir, 'config')])
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  } finally {
    await rm(dir, { recursive: true })
  }
}

/** User and system time of all threads: fields 14 and 15 of proc(5), in hundredths of a second. */
export function processorMicros(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(' ')
  return (Number(fields[13]) + Number(fields[14])) * 10_000
}

export async function startRival(at: HostPort, file: string, args: readonly string[], env = {}): Promise<Rival> {
  const child = spawn(file, args, {
    stdio: ['ignore', 'ignore', 'inherit'],
    env: { ...env, PATH: `${process.env.PATH}:/usr/sbin` },
  })
  await once(child, 'spawn')
  const stop = async (): Promise<unknown> => child.kill('SIGKILL') && (await once(child, 'exit'))
  try {
    await firstResponse(() => requestOnce(at))
  } catch (error) {
    await stop()
    throw error
  }
  return { ...at, pid: child.pid as number, stop }
}
