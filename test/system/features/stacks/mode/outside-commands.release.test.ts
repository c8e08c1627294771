/**
 * Tests what Docker's own commands do to a stack's containers and images, on a real engine. `system/frontends/servers/chores` has
 * more of them.
 */

import { existsSync, rmSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { driverDirOf } from '../../../../../lib/runtime/drivers/driver-dir.js'
import { eventually } from '../../../../support/engine.js'
import { LabHost } from './lab-host.js'
import { engine, projectOf, timeout } from './one-host.js'

const host = await LabHost.start(engine)
t.teardown(() => host.peer.end('SIGTERM'))

/** It has no restart policy, and exits with 0 on SIGTERM. */
const server = {
  image: 'busybox',
  command: ['sh', '-c', 'trap "exit 0" TERM; echo hello >/index.html; httpd -f -h / & wait'],
  deploy: { update_config: { monitor: '100ms' } },
}

t.test('a task follows its container to a new address, and a stop or pause is reported', { timeout }, async (t) => {
  const web = { ...server, ports: [{ target: 80, published: 8080, mode: 'ingress' }] }
  const { run, attempt, running } = projectOf('outside', { first: server, web, client: server })
  const statusHas = (text: RegExp) =>
    eventually(`the status has ${text}`, async () => text.test((await run('skein status')).text))
  const tasks = async () => (await run('skein service ps -q outside_web')).stdout
  await run('skein compose up -d first; skein compose up -d')
  const [id, client, task] = [await running('web'), await running('client'), await tasks()]
  const address = async () =>
    (await run(`docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' ${id}`)).stdout
  const before = await address()
  // The engine hands out the lowest free address.
  await run(`skein compose stop first; docker restart ${id}`)
  t.not(await address(), before)
  const serves = async () => (await attempt(`docker exec ${client} timeout 2 wget -qO- http://web/`)).stdout === 'hello\n'
  await eventually('its name leads to it', serves)
  t.equal(await tasks(), task)

  await run(`docker pause ${id}`)
  await statusHas(new RegExp(`docker\\s+unpause\\s+${id.slice(0, 12)}`))
  await run(`docker unpause ${id}`)
  await statusHas(/problems.*none/)
  await run(`docker pause ${id}`)
  await statusHas(/paused/)
  await host.restartPeer(() => host.peer.end('SIGKILL'))
  t.ok((await engine.docker.getContainer(id).inspect()).State.Paused, 'a restarted peer leaves it paused')
  await statusHas(/paused/)
  // A peer that is killed during a snapshot, together with its watchdog, leaves this record.
  const record = { socket: engine.socket, tasks: [{ container: id, networks: [], isPaused: true }] }
  await host.restartPeer(() => writeFileSync(`${driverDirOf(`${engine.dir}/h1`, 'docker')}/guarded.json`, JSON.stringify(record)))
  await statusHas(/problems.*none/)

  await run(`docker stop ${client}`)
  await statusHas(/stopped\s+outside\s+skein/)
  t.notMatch((await run('skein compose up -d')).text, /crashed/)
  t.equal(await running('client'), client)
  await run('skein compose down')
})

t.test('a restarted peer restores the secret files of its containers after a logout', { timeout }, async (t) => {
  const { run, running } = projectOf('kept', { app: { ...server, secrets: ['key'] } }, { secrets: { key: { file: 'key' } } })
  await run('echo hush >key; skein compose up -d')
  await host.restartPeer()
  const [dir = ''] = host.secretDirs()
  rmSync(dir, { recursive: true })
  await eventually('the files are back', () => existsSync(`${dir}/0`))
  t.match(await run(`docker cp ${await running('app')}:/index.html .; cat index.html ${dir}/0`), { stdout: 'hello\nhush\n' })
  await run('skein compose down')
  t.strictSame(host.secretDirs(), [])
})

t.test('a stack keeps a local image whose tag is gone', { timeout }, async (t) => {
  await engine.importBusybox('wiki:1', { files: { '/first': '' } })
  const { run, running, inside } = projectOf('wiki', { app: { ...server, image: 'wiki:1' } })
  await run('skein compose up -d')
  const id = await running('app')
  const tags = async () => (await run("docker image inspect -f '{{.RepoTags}}' wiki:1")).stdout
  await eventually('skein has tagged the image', async () => (await tags()).includes('held-'))
  // `docker image prune --all` does this with the classic image store.
  t.match((await run('docker rmi wiki:1; skein compose up -d; skein deploy --yes')).text, /the tag wiki:1 is gone/)
  t.notMatch((await run('skein stack plan -c compose.yaml other; true')).text, /is gone/, 'another stack does not get that image')
  t.equal(await running('app'), id)
  await run('skein compose down; skein compose up -d; skein compose run -T app true')
  t.match(await inside('app', 'ls /first'), { code: 0 })

  await engine.importBusybox('wiki:1', { files: { '/second': '' } })
  await run('skein compose up -d')
  t.match(await inside('app', 'ls /second'), { code: 0 }, 'a new image under the tag takes over')
  await run('skein compose down')
})

t.test('a deploy warns when a new build restarts a service with data', { timeout }, async (t) => {
  const { image: _, ...built } = { ...server, build: '.' }
  const { run } = projectOf('built', { db: { ...built, volumes: ['data:/data'] }, web: built }, { volumes: { data: {} } })
  const warning = /built_db has data, and restarts because its build gave a new image/
  t.notMatch((await run("printf 'FROM busybox\\nCOPY compose.yaml /\\n' >Dockerfile; skein deploy --yes")).text, warning)
  t.notMatch((await run('skein deploy --yes')).text, warning)
  t.notMatch((await run("echo 'ENV NEW=1' >>Dockerfile; skein deploy --yes --no-build")).text, /updated/)
  const { text } = await run('skein deploy --yes')
  t.match(text, warning)
  t.notMatch(text, /built_web has data/)
})

t.test("a new node names a former node's containers, also when they keep a volume from being deleted", { timeout }, async (t) => {
  const { run, attempt } = projectOf('former', { db: { ...server, volumes: ['data:/data'] } }, { volumes: { data: {} } })
  await run('skein compose up -d; skein compose stop')
  const { id } = host.peer
  await host.restartPeer(() => rmSync(`${engine.dir}/h1`, { recursive: true }))
  const warning = /containers of another skein node.*former_db.*(docker rm --force \$\(.*?\))/
  const [, remedy = ''] = await eventually('it warns', () => warning.exec(host.peer.stderr()) ?? undefined)
  t.match(remedy, id)
  await run('skein compose up -d; skein compose down')
  const removal = await attempt('skein volume rm former_data')
  t.match([removal.code, removal.text], [1, warning])
  await run(`${remedy}; skein volume rm former_data`)
})
