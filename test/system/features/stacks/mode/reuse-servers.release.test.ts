/**
 * In Compose mode, a restart reuses a service's container. Tests that real Redis and RabbitMQ therefore keep their data, also in
 * containers that release 0.8.0 created. `withPidFile` is a service whose stale PID file keeps it from starting after a crash.
 */
import { existsSync, readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { searchPath } from '../../../../simulation/drill/images/base.js'
import { redis } from '../../../../simulation/drill/images/redis.js'
import { importImage } from '../../../../support/databases.js'
import { installRelease, lacksRelease } from '../../../../support/earlier-releases.js'
import { eventually } from '../../../../support/engine.js'
import { LabHost } from './lab-host.js'
import { engine, lab, projectOf, quick, timeout, withPidFile } from './one-host.js'

const unpacked = process.env.SKEIN_TEST_RABBITMQ ?? '/usr/local/lib/skein-test-rabbitmq'
const skip =
  (!existsSync(unpacked) && `needs scripts/unpack-rabbitmq.sh ${unpacked}`) ||
  (!existsSync('/usr/bin/redis-server') && 'not installed: redis-server') ||
  lacksRelease('0.8.0')

const servers = {
  redis: { ...quick, image: 'redis', working_dir: '/data', command: '--appendonly yes --appendfsync always' },
  mq: { ...quick, image: 'rabbitmq', volumes: ['queues:/var/lib/rabbitmq'], init: true },
}
const volumes = { volumes: { queues: {} } }
type Project = ReturnType<typeof projectOf>

async function importServers(): Promise<void> {
  await importImage([engine], 'redis', { ...redis, settings: { ...redis.settings, Volumes: {} } })
  const [erlang, releases] = [`${unpacked}/usr/lib/erlang`, `${unpacked}/usr/lib/rabbitmq/lib`]
  const programs = readdirSync(erlang, { recursive: true, encoding: 'utf8' }).filter((path) =>
    /(beam\.smp|crypto\.so|epmd)$/.test(path),
  )
  await importImage([engine], 'rabbitmq', {
    programs: programs.map((path) => `${erlang}/${path}`),
    files: { '/usr/lib/erlang': { copy: erlang }, '/opt/rabbitmq': { copy: `${releases}/${readdirSync(releases)[0]}` } },
    settings: {
      Env: [`PATH=/opt/rabbitmq/sbin:/usr/lib/erlang/bin:${searchPath}`, 'HOME=/var/lib/rabbitmq', 'RABBITMQ_LOGS=-'],
      Cmd: ['rabbitmq-server'],
    },
  })
}

/** Runs a client's command once its server listens. */
async function query({ inside }: Project, key: keyof typeof servers, line: string): Promise<string> {
  const attempt = async () => {
    const { code, stdout } = await inside(key, `sh -c 'netstat -ltn | grep -qE ":(5672|6379) " && ${line}'`)
    return code === 0 ? { stdout } : await sleep(2_000, undefined)
  }
  return (await eventually(`${key} answers ${line}`, attempt, 400_000)).stdout
}

async function fill(project: Project): Promise<void> {
  await query(project, 'redis', 'redis-cli -e set order 4711')
  await query(project, 'mq', 'rabbitmqctl add_vhost orders')
}

async function checkDataSurvivesRestarts(t: Test, project: Project, host: LabHost): Promise<void> {
  const steps = {
    reboot: () => host.reboot(),
    restart: () => project.run('skein compose restart redis mq'),
    crash: () => Promise.all(['redis', 'mq'].map(project.crash)),
  }
  for (const [name, step] of Object.entries(steps)) {
    await step()
    t.equal(await query(project, 'redis', 'redis-cli -e get order'), '4711\n', `Redis after a ${name}`)
    t.match(await query(project, 'mq', 'rabbitmqctl list_vhosts'), /orders/, `RabbitMQ after a ${name}`)
  }
}

t.test('servers keep their data through a reboot, a restart and a crash', { timeout, skip }, async (t) => {
  await importServers()
  const release = lab.dir()
  installRelease('0.8.0', release)
  const oldCli = `${release}/dist/npm/cli.js`
  const host = await LabHost.start(engine, oldCli)
  t.teardown(() => host.peer.end('SIGTERM'))

  await t.test('in the containers of 0.8.0, whose host boots into this release', { timeout }, async (t) => {
    const project = projectOf('old', { ...servers, app: withPidFile }, volumes)
    await project.run(`'${process.execPath}' ${oldCli} compose up -d`)
    await fill(project)
    const id = await project.running('app')
    await checkDataSurvivesRestarts(t, project, host)

    // A service from before container reuse gets a new container after repeated failures. The old one is kept, and reported.
    await project.crash('app')
    await eventually('the app recovers from its PID file', async () => (await project.running('app')) !== id)
    await eventually('a problem is listed', async () => /kept failing/.test((await project.attempt('skein status')).text))
    t.equal((await project.run(`docker export ${id} | tar xO starts`)).stdout, '\n\n', 'the old container has its files')
    await project.run('skein compose down -v')
    t.strictSame(await project.containers('app'), [])
  })

  await t.test('in new containers', { timeout }, async (t) => {
    const project = projectOf('new', servers, volumes)
    await project.run('skein compose up -d')
    await fill(project)
    await checkDataSurvivesRestarts(t, project, host)
  })
})
