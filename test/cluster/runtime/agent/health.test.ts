/**
 * Tests command, TCP and HTTP health checks of real process tasks. The tests switch a task's health by creating and removing
 * files.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { type HealthCheck, processDriver, type Task } from '../../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'
import { freePorts } from '../../../support/ports.js'

t.setTimeout(300_000)
const dir = freshDir(t)
const peer = await startPeer(t, { dir: freshDir(t), drivers: [processDriver()] })
const touch = (file: string): void => writeFileSync(join(dir, file), '')
const remove = (file: string): void => rmSync(join(dir, file))
const taskOf = (service: string, state: string): Promise<Task> =>
  eventually(`${service} is ${state}`, async () =>
    (await peer.tasks.list({ service })).items.find(({ observed }) => observed === state),
  )

async function create(name: string, health: HealthCheck, script = 'exec sleep 1000'): Promise<void> {
  const task = { command: ['sh', '-c', script], workingDir: dir, env: { FILE: 'fine' }, health: { intervalMs: 50, ...health } }
  await peer.services.create({ name, task, ports: [{}], restart: { delayMs: name === 'command' ? 0 : 600_000 } })
}

await t.test('a task runs once its command passes, and is replaced after failures in a row', async (t) => {
  await create('command', {
    command: ['sh', '-c', 'touch probed; echo looked; [ -f $FILE ]'],
    retries: 2,
    startPeriodMs: 600_000,
  })
  await eventually('a probe', async () => existsSync(join(dir, 'probed')))
  await taskOf('command', 'starting')
  t.same(peer.endpoints.list({ service: 'command' }), [])
  touch('fine')
  await taskOf('command', 'running')
  remove('fine')
  t.equal(
    (await taskOf('command', 'failed')).why,
    'unhealthy after 2 failed probes: the health command exited with code 1 (looked)',
  )
  touch('fine')
  t.equal((await taskOf('command', 'running')).generation, 2)
  await peer.services.remove('command')
})

await t.test('a task that is never healthy gives the reason', async (t) => {
  const brief = { retries: 1, startPeriodMs: 0 }
  await create('early', { tcp: {} }, 'exit 3')
  await create('deaf', { tcp: {}, ...brief })
  await create('missing', { command: ['no-such-check'], ...brief })
  t.has(await taskOf('early', 'failed'), { why: 'exited with code 3 before it was healthy', exitCode: 3 })
  t.match((await taskOf('deaf', 'failed')).why, /^not healthy within 50 ms: connect ECONNREFUSED.*startPeriodMs/)
  t.match((await taskOf('missing', 'failed')).why, /cannot run no-such-check/)
})

await t.test('a probe that hangs is killed', async (t) => {
  await create('hung', { command: ['sh', '-c', 'echo $$ >> pids; exec sleep 1000'], timeoutMs: 200 })
  const pid = await eventually('a third probe', async () => readFileSync(join(dir, 'pids'), 'utf8').split('\n').at(-4))
  t.throws(() => process.kill(Number(pid), 0), { code: 'ESRCH' })
  await peer.services.remove('hung')
})

await t.test('a failing task gets no connections, unless no task is healthy', async (t) => {
  const server = `const slot = process.env.SKEIN_SLOT
    http.createServer((request, response) => response.writeHead(fs.existsSync('sick' + slot) ? 503 : 200, { connection: 'close' }).end(slot))
      .listen(process.env.PORT_WEB, '127.0.0.1')`
  const [published = 0] = await freePorts(1)
  const watched = new Map<number, boolean>()
  const stop = new AbortController()
  const watching = (async () => {
    for await (const changes of peer.endpoints.watch({ service: 'web', signal: stop.signal })) {
      for (const { next } of changes) if (next) watched.set(next.slot, next.eligible)
    }
  })()
  await peer.services.create({
    name: 'web',
    mode: { replicas: 2 },
    ports: [{ name: 'other' }, { name: 'web', published, address: '127.0.0.1', balance: 'round-robin' }],
    task: {
      command: [process.execPath, '-e', server],
      workingDir: dir,
      health: { http: { path: '/up', port: 'web' }, intervalMs: 50, retries: 100_000 },
    },
  })
  // Waits until exactly these replicas, by number, receive requests and are listed as eligible endpoints.
  const servedBy = (slots: string) =>
    eventually(`slots ${slots} serve`, async () => {
      const responses = new Set<string>()
      for (let count = 0; count < 4; count++) responses.add(await (await fetch(`http://127.0.0.1:${published}`)).text())
      return [...responses].sort().join() === slots && [1, 2].filter((slot) => watched.get(slot)).join() === slots
    })
  await servedBy('1,2')
  touch('sick1')
  await servedBy('2')
  await eventually('the failure is recorded', async () => (await peer.tasks.get('web.1')).why.includes('answered 503'))
  t.has(await peer.tasks.get('web.1'), { observed: 'running', why: 'fails its health check: GET /up answered 503' })
  touch('sick2')
  await servedBy('1,2')
  remove('sick1')
  await servedBy('1')
  stop.abort()
  await watching
})
