/**
 * In Compose mode, a restart reuses a service's container. Tests the cases that have no counterpart under Docker Compose, on a
 * real engine. `withPidFile` is a service that prints its number of starts, and cannot start after a crash. `running` waits for a
 * service's container, and returns its id.
 */
import { writeFileSync } from 'node:fs'
import t from 'tap'
import { watchStoppedWriters } from '../../../../../lib/runtime/drivers/docker/data/locations.js'
import { Engine } from '../../../../../lib/runtime/drivers/docker/engine.js'
import { eventually } from '../../../../support/engine.js'
import { LabHost } from './lab-host.js'
import { engine, lab, projectOf, timeout, withPidFile } from './one-host.js'

const host = await LabHost.start(engine)
t.teardown(() => host.peer.end('SIGTERM'))

t.test('a container outlasts its tasks, a failed update and `skein down`', { timeout }, async (t) => {
  const app = { ...withPidFile, secrets: ['password'], volumes: ['data:/data', '/cache'] }
  const fresh = { ...withPidFile, 'x-skein-reuse-container': false }
  const more = { secrets: { password: { file: './password' } }, volumes: { data: {} } }
  const { run, attempt, write, running, containers, inside } = projectOf('keep', { app, fresh }, more)
  await run('echo old >password; skein compose up -d')
  const [id, other] = [await running('app'), await running('fresh')]
  t.notMatch((await run('skein compose restart')).text, /edit/)
  t.not(await running('fresh'), other, 'a service can opt out')
  t.strictSame((await run('skein compose logs app')).stdout.match(/\d+$/gm), ['1', '2'], 'each line belongs to one task')

  await run('skein compose stop; echo new >password')
  t.strictSame([host.secretDirs(), await containers('fresh')], [[], []])
  t.match((await run('skein compose start app')).text, /keep_password was edited.*up -d/)
  await run('skein compose up -d app')
  t.equal((await inside('app', 'cat /run/secrets/password')).stdout, 'new\n')

  write({ app: { ...app, command: ['false'], deploy: {} } })
  t.match(await attempt('skein compose up -d'), { code: 3 }, 'the update is rolled back')
  await eventually('the failed container is gone', async () => (await containers('app')).length === 1)
  t.equal(await running('app'), id)

  await host.restartPeer(() => run('skein down'))
  t.equal(await running('app'), id)
  await run('skein compose stop; skein compose down -v --remove-orphans')
  t.strictSame([await containers('app'), host.secretDirs()], [[], []])
})

t.test('a container that cannot start again is kept, and a missing one is reported', { timeout }, async (t) => {
  const { run, attempt, running, containers, inside, crash } = projectOf('stuck', { app: withPidFile })
  const advice = /--force-recreate.*erases all files outside volumes/
  const ids = async () => (await containers('app')).map(({ Id }) => Id)
  await run('skein compose up -d')
  const first = await running('app')
  await crash('app')
  await eventually('the error has advice', async () => advice.test((await run('skein service ps stuck_app --format json')).text))
  t.strictSame(await ids(), [first])
  await run('skein compose up -d --force-recreate')
  const second = await running('app')
  t.not(second, first)

  await inside('app', 'rm /bin/sh')
  // Exit code 4 means that the rollout has paused.
  t.match(await attempt('skein compose restart'), { code: 4, text: advice })
  t.strictSame(await ids(), [second])
  await run('skein compose up -d --force-recreate')
  t.not(await running('app'), second, 'the advice works while the rollback is paused')
  await run('skein compose stop; docker container prune -f; skein compose start')
  await eventually('the loss is listed', async () => /stuck_app has a new container/.test((await attempt('skein status')).text))
  await host.restartPeer()
  await run('skein compose up -d')
  t.equal((await inside('app', 'cat /starts')).stdout, '\n', 'a peer with a reported container adopts the running ones')
  await run('skein compose down')
})

t.test('a container that `docker start` has started is stopped and reported', { timeout }, async (t) => {
  const services = { app: { ...withPidFile, command: 'sleep 999', stop_signal: 'SIGKILL', volumes: ['data:/data'] } }
  const { run, attempt, running } = projectOf('hand', services, { volumes: { data: {} } })
  await run('skein compose up -d')
  const id = await running('app')
  const isRunning = async () => (await engine.docker.getContainer(id).inspect()).State.Running
  const client = new Engine(engine.socket)
  t.teardown(() => client.close())
  await run('skein compose stop')
  const findStarted = await watchStoppedWriters(client, [{ source: 'hand_data' }])
  t.equal(await findStarted(), undefined)
  await run(`docker start ${id}`)
  await eventually('it is stopped', async () => !(await isRunning()))
  await eventually('it is listed', async () => /hand_app ran without a task/.test((await attempt('skein status')).text))
  t.match(await findStarted(), /^hand_app/, 'a transfer notices a writer that has stopped again')
  await run(`docker start ${id}; skein volume export hand_data data.tar`)
  t.notOk(await isRunning())
  await run('skein compose down -v')
})

t.test(
  'a transfer does not wait for a container that `docker start` has started, unless it uses the data',
  { timeout },
  async (t) => {
    const db = { ...withPidFile, volumes: ['data:/data'] }
    // It ignores its stop signal, so a transfer that stopped it would wait until it is killed.
    const slow = { ...withPidFile, command: 'sleep 999', stop_grace_period: '3m' }
    const { run, running } = projectOf('bystander', { db, slow }, { volumes: { data: {} } })
    await run('skein compose up -d')
    const id = await running('slow')
    const stopping = run('skein compose stop')
    await eventually('it is told to stop', async () => /slow.*stopped/.test((await run('skein service ls')).stdout))
    await run(`docker kill ${id}`)
    await stopping
    await run(`docker start ${id}; skein volume export bystander_data data.tar`)
    t.ok((await engine.docker.getContainer(id).inspect()).State.Running)
    await run(`docker kill ${id} || true; skein compose down -v`)
  },
)

t.test('a start-first restart says that it replaces the container', { timeout }, async (t) => {
  const app = { ...withPidFile, deploy: { update_config: { monitor: '100ms', order: 'start-first' } } }
  const { run, running, containers } = projectOf('overlap', { app })
  await run('skein compose up -d')
  t.match((await run('skein compose restart')).text, /gets a new container.*order: stop-first/)
  await eventually('the old container is gone', async () => (await containers('app')).length === 1)
  const id = await running('app')
  t.notMatch((await run('skein compose stop; skein compose restart')).text, /new container/)
  t.equal(await running('app'), id)
  await run('skein compose down')
})

t.test("containers keep their files and find each other when the node's DNS comes or goes", { timeout }, async (t) => {
  const [{ PATH }, broken] = [process.env, lab.dir()]
  writeFileSync(`${broken}/iptables-restore`, '#!/bin/sh\nexit 1\n', { mode: 0o755 })
  const service = { ...withPidFile, command: 'httpd -f -h /etc', stop_signal: 'SIGKILL' }
  const { run, running, inside } = projectOf('names', { web: service, db: service })
  const restartWith = async (path: string | undefined): Promise<void> => {
    await run('skein down')
    process.env.PATH = path
    await host.restartPeer()
    process.env.PATH = PATH
  }
  const connected = async (): Promise<string[]> => {
    for (const [from, to] of Object.entries({ web: 'db', db: 'web' }))
      await eventually(`${from} reaches ${to}`, async () => (await inside(from, `wget -qO- http://${to}/group`)).code === 0)
    return [await running('web'), await running('db')]
  }
  const inspect = async (key: string) => await engine.docker.getContainer(await running(key)).inspect()

  await restartWith(`${broken}:${PATH}`)
  await run('skein compose up -d')
  const first = await connected()
  t.notOk((await inspect('web')).HostConfig.Dns?.length)
  await restartWith(PATH)
  t.strictSame(await connected(), first, 'they were created without the DNS server')
  await run('skein compose up -d --force-recreate db')
  t.equal((await connected())[0], first[0], 'an old container finds a new one')

  await run('skein compose up -d --force-recreate web; skein compose restart')
  const second = await connected()
  t.notMatch(JSON.stringify((await inspect('db')).NetworkSettings), 'tasks.db', 'aliases go once nobody needs them')
  await restartWith(`${broken}:${PATH}`)
  t.strictSame(await connected(), second, 'they were created with the DNS server')
  await run('skein compose down')
})

t.test('a container with only an internal network finds services, also when it is reused', { timeout }, async (t) => {
  const service = { image: 'busybox', command: ['httpd', '-f', '-h', '/etc'], stop_signal: 'SIGKILL', networks: ['back'] }
  const more = { networks: { back: { internal: true } }, configs: { motd: { content: 'hello' } } }
  const { run, running, inside } = projectOf('inner', { web: service, db: { ...service, configs: ['motd'] } }, more)
  const connected = async (): Promise<string[]> => {
    for (const [from, to] of Object.entries({ web: 'db', db: 'web' }))
      t.match(await inside(from, `wget -qO- http://${to}/group`), { code: 0 })
    return [await running('web'), await running('db')]
  }
  await run('skein compose up -d')
  const first = await connected()
  await run('skein compose stop')
  t.strictSame(host.secretDirs(), [])
  await run('skein compose start')
  t.strictSame(await connected(), first)
  await run('skein compose down')
})
