/**
 * Tests how skein kills an interrupted exec command or a hung health check, on a real Docker engine. Docker has no API for that,
 * so skein signals the processes from the host or, without permission, from a shell in the container.
 *
 * The kill must leave no orphan in a PostgreSQL container. PostgreSQL is PID 1 there, and restarts all its sessions when an
 * unknown child dies from a signal.
 */
import { PassThrough } from 'node:stream'
import t, { type Test } from 'tap'
import { createPeer, dockerDriver } from '../../../../../lib/index.js'
import { importImage, postgresImage, shellIn, withoutPostgres } from '../../../../support/databases.js'
import { enterLab, eventually } from '../../../../support/engine.js'

const lab = await enterLab()
const engine = await lab.sharedEngine()
const peer = await createPeer({ dir: lab.dir(), drivers: [dockerDriver({ socket: engine.socket })] })
t.teardown(() => peer.stop())
const update = { monitorMs: 0 }

/**
 * Aborts the script halfway through its input, and checks that it did not go on to create /dev/shm/uploaded. The script must
 * print its input, and contain the word `uploaded`.
 */
async function interruptUpload(t: Test, service: string, script: string, options = {}): Promise<void> {
  const [caller, input] = [new AbortController(), new PassThrough()]
  input.write('half')
  const call = { ...options, input, signal: caller.signal, onOutput: () => caller.abort() }
  await t.rejects(peer.tasks.exec(service, ['sh', '-c', script], call))
  // In a PostgreSQL container, skein kills only the children, and leaves the shell suspended (state T in `ps`).
  const alive = service === 'db' ? /^[RSD].*(?:uploaded|cat$)/m : /uploaded/
  await eventually('the command is gone', async () => !alive.test(await shellIn(peer, service, 'ps -o stat,args')))
  t.notMatch(await shellIn(peer, service, 'ls /dev/shm'), 'uploaded')
}

t.test("a peer without root kills a whole pipeline, and another user's command", async (t) => {
  const task = { image: 'busybox', command: ['sleep', '9999'], stopGraceMs: 0 }
  await peer.services.create({ name: 'app', task, update }, { wait: true })
  t.capture(process, 'kill', () => {
    throw Object.assign(new Error('kill EPERM'), { code: 'EPERM' })
  })
  for (const options of [{}, { user: 'nobody' }]) await interruptUpload(t, 'app', 'cat | (cat; : >/dev/shm/uploaded)', options)
})

t.test('PostgreSQL survives an interrupted upload and a hung health check', { skip: withoutPostgres }, async (t) => {
  await importImage([engine], 'killed-postgres', postgresImage())
  const command = ['sh', '-c', 'if [ -e /tmp/hang ]; then echo >>/tmp/hang; sleep 999 | cat; fi']
  const health = { command, intervalMs: 200, timeoutMs: 1_000, retries: 100 }
  const task = { image: 'killed-postgres', env: { POSTGRES_PASSWORD: 'secret' }, health }
  await peer.services.create({ name: 'db', task, update }, { wait: true })
  const sh = (lines: string) => shellIn(peer, 'db', lines)
  // A crash replaces every process of the server.
  const checkpointer = () =>
    sh(`psql -h 127.0.0.1 -U postgres -Atc "select pid from pg_stat_activity where backend_type = 'checkpointer'"`)
  const before = await eventually('the database responds', () => checkpointer().catch(() => undefined))

  await interruptUpload(t, 'db', 'cat | cat; touch /dev/shm/uploaded')
  t.equal(await checkpointer(), before, 'after the upload')
  await sh('touch /tmp/hang')
  await eventually('two checks have timed out', async () => Number(await sh('wc -l </tmp/hang')) > 2)
  t.equal(await checkpointer(), before, 'after the health checks')
})
