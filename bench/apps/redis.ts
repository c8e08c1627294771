/** One Redis server on loopback. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { freePorts } from '../../test/support/ports.js'

export function hasRedis(): boolean {
  return redisVersion('redis-server') !== undefined
}

/** Undefined if the program does not run. */
export function redisVersion(server: string): string | undefined {
  return spawnSync(server, ['--version'], { encoding: 'utf8' }).stdout?.match(/ v=(\S+)/)?.[1]
}

export async function startRedis(more: Readonly<Record<string, string>>, server = 'redis-server') {
  const [[port], dir] = [await freePorts(1), mkdtempSync(join(tmpdir(), 'skein-redis-'))]
  const settings = { bind: '127.0.0.1', port, dir, save: '', ...more }
  const redis = spawn(
    server,
    Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]),
  )
  const closed = once(redis, 'close')
  for await (const line of createInterface({ input: redis.stdout })) if (line.includes('Ready to accept')) break
  redis.stdout.resume()
  if (redis.exitCode !== null) throw new Error('redis-server did not start')
  return {
    connection: { host: '127.0.0.1', port },
    async [Symbol.asyncDispose]() {
      redis.kill('SIGKILL')
      await closed
      rmSync(dir, { recursive: true, force: true })
    },
  }
}
