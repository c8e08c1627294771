/** A real S3 server for tests and benchmarks: `rclone serve s3` over a directory. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { S3Access } from '../../lib/index.js'

export const rcloneProgram = '/usr/local/lib/skein-test-rclone/bin/rclone'

/** The reason to skip a test, or false. */
export const withoutRclone = !existsSync(rcloneProgram) && `needs ${rcloneProgram}`

export interface Rclone {
  /** `s3://vault`, an empty bucket. */
  readonly url: string
  /** The bucket's directory. */
  readonly dir: string
  readonly s3: S3Access
  readonly env: Readonly<Record<string, string>>
}

/**
 * The server caches directories, so it misses changes made directly in `dir`. Without that cache, concurrent requests stall it.
 * @param host An address of this machine.
 */
export async function startRclone(t: { teardown(action: () => unknown): void }, host = '127.0.0.1'): Promise<Rclone> {
  const [root, accessKeyId, secretAccessKey] = [mkdtempSync(join(tmpdir(), 'skein-s3-')), 'test', 'test-secret']
  mkdirSync(join(root, 'vault'))
  const flags = ['--addr', `${host}:0`, '--auth-key', `${accessKeyId},${secretAccessKey}`, '--config', '/dev/null']
  const child = spawn(rcloneProgram, ['serve', 's3', root, ...flags], { stdio: ['ignore', 'ignore', 'pipe'] })
  const ended = once(child, 'exit')
  t.teardown(async () => {
    child.kill('SIGKILL')
    await ended
    rmSync(root, { recursive: true, force: true })
  })
  let log = ''
  const endpoint = await new Promise<string>((resolve, reject) => {
    child.stderr.on('data', (chunk: Buffer) => {
      log = (log + chunk.toString()).slice(-4_096)
      const [, found] = /(http:\/\/[\d.]+:\d+)\//.exec(log) ?? []
      if (found !== undefined) resolve(found)
    })
    ended.then(() => reject(new Error(`rclone has ended: ${log}`)), reject)
  })
  const env = { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, AWS_ENDPOINT_URL_S3: endpoint }
  return { url: 's3://vault', dir: join(root, 'vault'), s3: { accessKeyId, secretAccessKey, endpoint }, env }
}
