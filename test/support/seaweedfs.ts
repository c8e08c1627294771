/**
 * Runs SeaweedFS as a real S3 server for tests, in addition to rclone. It listens on fixed ports, so it must run in the tests'
 * network sandbox (the lab).
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { AwsClient } from 'aws4fetch'
import type { S3Access } from '../../lib/index.js'
import { eventually } from './engine.js'

const prefix = '/usr/local/lib/skein-test-seaweedfs'
const program = `${prefix}/bin/weed`

/** The reason to skip a test, or false. */
export const withoutSeaweedfs = !existsSync(program) && `needs micromamba create -p ${prefix} -c conda-forge seaweedfs`

/** Resolves when the empty bucket `vault` exists. */
export async function startSeaweedfs(t: { teardown(action: () => unknown): void }, dir: string): Promise<S3Access> {
  const s3 = { accessKeyId: 'test', secretAccessKey: 'test-secret', endpoint: 'http://127.0.0.1:8333' }
  const credentials = [{ accessKey: s3.accessKeyId, secretKey: s3.secretAccessKey }]
  const config = join(dir, 's3.json')
  writeFileSync(
    config,
    JSON.stringify({ identities: [{ name: 'test', credentials, actions: ['Admin', 'Read', 'Write', 'List'] }] }),
  )
  const flags = [`-dir=${dir}`, '-ip=127.0.0.1', '-master.telemetry=false', '-volume.max=32', '-s3', `-s3.config=${config}`]
  const child = spawn(program, ['server', ...flags], { cwd: dir, stdio: 'ignore' })
  const ended = once(child, 'exit')
  t.teardown(async () => {
    child.kill('SIGKILL')
    await ended
  })
  const client = new AwsClient({ ...s3, service: 's3', retries: 0 })
  const isCreated = () =>
    client.fetch(`${s3.endpoint}/vault`, { method: 'PUT' }).then(
      ({ ok }) => ok,
      () => false,
    )
  await eventually('SeaweedFS has the bucket', isCreated)
  return s3
}
