/**
 * Tests deploying Compose files to a real peer with a real Docker engine, in a sandbox (the lab). The CLI runs in the test's own
 * process.
 */
import '../../../support/short-watch.js'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { connect, createPeer } from '../../../../lib/index.js'
import { dockerDriver, processDriver } from '../../../../lib/runtime/drivers/index.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { enterLab, eventually } from '../../../support/engine.js'

const lab = await enterLab()
t.setTimeout(300_000)
const engine = await lab.sharedEngine()
const peer = await createPeer({
  dir: lab.dir(),
  listen: '127.0.0.1:0',
  drivers: [dockerDriver({ socket: engine.socket }), processDriver()],
})
t.teardown(() => peer.stop())
const url = await peer.invite('manager')

async function skein(cwd: string, line: string, ...args: readonly string[]): Promise<string> {
  const deps = fakeDeps({ cwd, env: { SKEIN_CONNECT: url }, connect })
  if ((await run(deps, line, ...args)) !== 0) throw new Error(deps.err())
  return deps.err() + deps.out()
}

async function fetchPrintedUrl(output: string, path: string): Promise<string> {
  return await (await fetch(`${/http:\/\/\S+/.exec(output)?.[0]}${path}`, { headers: { connection: 'close' } })).text()
}

const file = `name: shop
services:
  web:
    build: .
    init: true
    restart: unless-stopped
    ports: ["8080:80"]
    volumes: [./site:/www/site:ro]
    secrets: [{source: key, target: /www/key}]
    depends_on: {seed: {condition: service_completed_successfully}}
  seed:
    image: busybox
    command: wget -O /site/index.html http://database/hostname
    volumes: [./site:/site]
    depends_on: {db: {condition: service_healthy}}
  db:
    image: busybox
    container_name: database
    hostname: db-{{.Task.Slot}}
    init: true
    command: httpd -f -h /etc
    healthcheck: {test: wget -qO- http://127.0.0.1/hostname, start_interval: 200ms}
secrets:
  key: {file: key.txt}
`

t.test('a Compose file is built, started in order, updated with a new secret, and removed', async (t) => {
  const dir = lab.dir()
  writeFileSync(join(dir, 'compose.yaml'), file)
  writeFileSync(join(dir, 'Dockerfile'), 'FROM busybox\nCMD ["httpd", "-f", "-h", "/www"]\n')
  writeFileSync(join(dir, 'key.txt'), 'one')
  const first = await skein(dir, 'deploy --yes')
  t.match(first, /shop_web: image shop_web\S*: .* sent/)
  t.strictSame([await fetchPrintedUrl(first, '/site/'), await fetchPrintedUrl(first, '/key')], ['db-1\n', 'one'])
  const before = (await peer.tasks.list({})).items.map(({ id }) => id)
  t.match(await skein(dir, 'deploy --yes'), '= shop_db unchanged\n= shop_seed unchanged\n= shop_web unchanged')
  t.strictSame(
    (await peer.tasks.list({})).items.map(({ id }) => id),
    before,
  )
  writeFileSync(join(dir, 'key.txt'), 'two')
  const second = await skein(dir, 'deploy --yes --no-build')
  t.match(second, '+ secret shop_key-2 created\n~ shop_web updated')
  t.equal(await fetchPrintedUrl(second, '/key'), 'two')
  await skein(dir, 'stack rm shop')
  t.strictSame((await peer.secrets.list()).items, [])
  await eventually('the engine is empty', async () => (await engine.leftovers()).length === 0)
})

t.test('skein run prints a working URL', async (t) => {
  const output = await skein('/', 'run busybox --name hello --publish 80 --init --hostname hello -- httpd -f -h /etc')
  t.equal(await fetchPrintedUrl(output, '/hostname'), 'hello\n')
})

t.test('old generations of a secret stay exactly as long as a kept release needs them', async (t) => {
  const dir = lab.dir()
  const stack = 'services: {web: {command: x, secrets: [key], deploy: {replicas: 0}}}\nsecrets: {key: {file: key}}'
  writeFileSync(join(dir, 'compose.yaml'), stack)
  for (let number = 1; number <= 12; number++) {
    writeFileSync(join(dir, 'key'), `value ${number}`)
    await skein(dir, 'deploy many --yes')
  }
  // Each changed value becomes a new secret, `many_key-N`. A stack keeps its last ten deploys (releases) for rollbacks.
  const needed = Array.from({ length: 10 }, (_, at) => `many_key-${at + 3}`).sort()
  t.strictSame(
    (await peer.secrets.list()).items.map(({ name }) => name),
    needed,
  )
})
