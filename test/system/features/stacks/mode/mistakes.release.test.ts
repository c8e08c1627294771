/**
 * Tests how `skein compose up` handles an app that crashes, and a new image that lacks the VOLUME in which a database has its
 * data. It uses a real Docker engine in a sandbox (the lab). The `postgres` images are busybox with different VOLUME paths.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { shellOf } from '../../../../support/compose.js'
import { enterLab } from '../../../../support/engine.js'
import { upInLab } from '../../../../support/lab-peer.js'

const lab = await enterLab()
const timeout = 600_000
t.setTimeout(timeout)
const engine = await lab.startEngine()
await engine.importBusybox()
await engine.importBusybox('postgres:17', { changes: ['VOLUME /pg/data'] })
await engine.importBusybox('postgres:18', { changes: ['VOLUME /pg'] })
const peer = await upInLab(engine, 'h1')
t.teardown(() => peer.end('SIGTERM'))
const shell = shellOf(engine.socket, `${engine.dir}/h1`)
const idle = { image: 'busybox', command: 'sleep 9999', stop_grace_period: '0s', deploy: { update_config: { monitor: '1s' } } }

function project(name: string, mode = 'compose') {
  const dir = lab.dir()
  const compose = (line: string) => shell.attempt(dir, `skein compose ${line} </dev/null`)
  const up = (services: object) => {
    writeFileSync(join(dir, 'compose.yaml'), JSON.stringify({ name, 'x-skein-mode': mode, services }))
    return compose('up -d')
  }
  return { compose, up }
}

for (const mode of ['compose', 'swarm'])
  t.test(`an image that drops a database's VOLUME is refused in ${mode} mode`, { timeout }, async (t) => {
    const { compose, up } = project(mode, mode)
    await up({ db: { ...idle, image: 'postgres:17' } })
    await compose('exec db touch /pg/data/PG_VERSION /first-container')
    for (const image of ['postgres:18', 'busybox']) {
      // Exit code 3 means that the update was rolled back.
      t.match(await up({ db: { ...idle, image } }), { code: 3, stderr: /has no VOLUME \/pg\/data.* for one deploy/ }, image)
      t.match(await compose('exec db ls /pg/data/PG_VERSION /first-container'), { code: 0 })
    }
    const db = { ...idle, image: 'postgres:18' }
    // Marking the old path as `skip` for one deploy confirms that its data may be left behind.
    t.match(await up({ db: { ...db, 'x-skein-backup': { volumes: { '/pg/data': 'skip' } } } }), { code: 0 })
    t.match(await up({ db: { ...db, environment: ['NEXT=1'] } }), { code: 0 })
  })

t.test('a first up prints the output of a crash, and waits for the app to recover', { timeout }, async (t) => {
  const { compose, up } = project('late')
  const command = ['sh', '-c', 'if mkdir /data/once; then echo no password; exit 1; fi; sleep 9999']
  const app = { ...idle, command, restart: 'always', volumes: ['./data:/data'], healthcheck: { test: 'true', interval: '1s' } }
  const web = { ...idle, ports: ['8093:80'], stop_grace_period: '2s', depends_on: { app: { condition: 'service_healthy' } } }
  t.match(await up({ app, web }), { code: 0, stderr: /late_app has crashed.*\n {2}no password\n/ })
  const { code, stderr } = await compose('restart web')
  t.equal(code, 0)
  t.notMatch(stderr, /no suitable node/, 'a restart does not call its own port taken')
})

t.test('--force-recreate repairs an app that leaves its PID file at every stop', { timeout }, async (t) => {
  const { compose, up } = project('stale')
  const deploy = { update_config: { monitor: '3s' }, restart_policy: { condition: 'any', delay: '100ms' } }
  await up({ app: { ...idle, deploy, command: ['sh', '-c', 'mkdir /pid && sleep 9999'] } })
  t.match(await compose('restart'), { stderr: /--force-recreate/ })
  t.match(await compose('up -d --force-recreate'), { code: 0 })
})

t.test('an image that drops the VOLUME is refused before the update if the node has pulled it', { timeout }, async (t) => {
  const [{ compose, up }, { address }] = [project('pulled'), await lab.startRegistry()]
  const image = `${address}/postgres:19`
  await engine.importBusybox(image, { changes: ['VOLUME /pg'] })
  await shell.run(lab.dir(), `docker -H unix://${engine.socket} push ${image}`)
  await up({ db: { ...idle, image: 'postgres:17' } })
  await compose('exec db touch /pg/data/PG_VERSION')
  t.match(await up({ db: { ...idle, image } }), { code: 1, stderr: /pulled_db was not updated: the new image has no VOLUME/ })
})
