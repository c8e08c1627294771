/**
 * Tests `execBackup`, which runs a backup command, such as a database dump, in a container. It appends an end marker to the
 * output to detect truncation. In the fake `exec`, a call without `env` is the one that kills leftover backup processes.
 */
import { spawnSync } from 'node:child_process'
import t from 'tap'
import { execBackup } from '../../../../../lib/runtime/drivers/docker/backup-exec.js'
import { needsPrograms } from '../../../../support/programs.js'

/**
 * Runs a fake dump whose output arrives in chunks, and returns what `execBackup` passes on. The end marker is byte 1 followed by
 * the value of SKEIN_BACKUP.
 * @param lostBytes The engine drops this much of the output's end.
 * @param killCode The exit code of the call that kills leftover processes.
 */
async function outputOf(chunkBytes: number, lostBytes = 0, killCode = 0): Promise<string> {
  const chunks: Uint8Array[] = []
  const exec: Parameters<typeof execBackup>[0] = async (_command, { env, onOutput }) => {
    if (env === undefined) return killCode
    const all = Buffer.from(`the \x01dump\x01${env.SKEIN_BACKUP}`)
    const sent = all.subarray(0, all.length - lostBytes)
    for (let at = 0; at < sent.length; at += chunkBytes) await onOutput?.('stdout', sent.subarray(at, at + chunkBytes))
    return 0
  }
  await execBackup(exec, 'abc', ['dump'], { signal: new AbortController().signal, onOutput: (_, data) => chunks.push(data) })
  return Buffer.concat(chunks).toString()
}

t.test('the end marker is removed wherever the output is split', async (t) => {
  for (const chunkBytes of [1, 7, 10, 45, 100]) t.equal(await outputOf(chunkBytes), 'the \x01dump')
})

t.test('a failure inside a pipeline fails the script, and any shell still runs it', needsPrograms('bash'), async (t) => {
  const exec: Parameters<typeof execBackup>[0] = async ([program = '', ...args], { env, onOutput }) => {
    if (env === undefined) return 0
    const { stdout, status } = spawnSync(program, args, { env: { ...process.env, ...env } })
    await onOutput?.('stdout', stdout)
    return status ?? -1
  }
  const run = (...command: string[]) => execBackup(exec, 'abc', command, { signal: new AbortController().signal })
  t.equal(await run('bash', '-c', '(echo half; exit $1) | cat', 'bash', '3'), 3)
  t.equal(await run('/bin/sh', '-c', '(echo half; exit 3) | cat'), 3)
  t.equal(await run('/bin/sh', '-c', '# a dump\necho all | cat'), 0)
})

t.test('output that was cut off, a surviving command and a missing shell are errors', async (t) => {
  await t.rejects(outputOf(7, 1), /cut off/)
  await t.rejects(outputOf(7, 0, 1), /still runs/)
  await t.rejects(outputOf(7, 0, 126), /needs \/bin\/sh/)
})
