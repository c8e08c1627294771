/**
 * Tests skein's Docker-compatible API (`startApi`) with real clients. The `docker` CLI deploys examples/shop through it, and
 * Ansible manages another service. The engine and the registry run in a sandbox (the lab).
 */
import { execFile, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeer } from '../../../../lib/index.js'
import { dockerDriver } from '../../../../lib/runtime/drivers/index.js'
import { imagesBlocker, publishImages } from '../../../simulation/drill/images/index.js'
import { enterLab, eventually } from '../../../support/engine.js'
import { startApi } from '../../../unit/frontends/docker-api/support.js'

const lab = await enterLab()
const timeout = 400_000
t.setTimeout(timeout)
const lacks = (program: string, ...args: string[]) =>
  spawnSync(program, args).status !== 0 && `needs ${program} ${args.join(' ')}`
const skip = imagesBlocker() ?? lacks('docker', '--version')

t.test("Docker's own clients deploy, and a second run changes nothing", { skip, timeout }, async (t) => {
  const registry = await lab.startRegistry()
  const [engine, images] = await Promise.all([
    lab.startEngine({ flags: [`--registry-mirror=http://${registry.address}`] }),
    publishImages(registry.address, lab.dir()),
  ])
  const [good, bad] = await Promise.all([images.release('1', 'good'), images.release('2', 'crashing')])
  const listen = `${lab.here.address}:0`
  const peer = await createPeer({
    name: 'h1',
    dir: lab.dir(),
    listen,
    drivers: [dockerDriver({ socket: engine.socket })],
    logger: silentLogger,
  })
  t.teardown(() => peer.stop())
  const api = await startApi(t, peer)
  const cwd = lab.dir()
  cpSync(fileURLToPath(new URL('../../../../../examples/shop', import.meta.url)), cwd, { recursive: true })
  mkdirSync(`${cwd}/secrets`, { recursive: true })
  for (const name of ['db_password', 'receipt_key']) writeFileSync(`${cwd}/secrets/${name}`, name)

  async function run(program: string, line: string, variables = {}): Promise<string> {
    const env = { PATH: process.env.PATH, HOME: cwd, LC_ALL: 'C.UTF-8', DOCKER_HOST: api.host, ...variables }
    const started = promisify(execFile)(program, line.split(' '), { cwd, env })
    const { stdout, stderr } = await started.catch((error) => Promise.reject(new Error(`${error.message}${error.stdout}`)))
    return stdout + stderr
  }
  const docker = (line: string, variables = {}) => run(process.env.SKEIN_TEST_DOCKER ?? 'docker', line, variables)
  const deploy = (image: string) => docker('stack deploy -c docker-stack.yaml shop', { SHOP_IMAGE: image, SHOP_PORT: '8080' })
  const shop = async (path: string, init?: RequestInit) => {
    const response = await fetch(`http://${lab.here.address}:8080/api/${path}`, init).catch(() => undefined)
    return response?.ok ? await response.json() : undefined
  }
  const state = async () => {
    const [services, tasks] = await Promise.all([peer.services.list(), peer.tasks.list()])
    const running = tasks.items.filter(({ desired }) => desired === 'running')
    return [services.items.map(({ name, version }) => [name, version]), running.map(({ id }) => id)]
  }
  const settled = () =>
    eventually('all tasks run', async () =>
      (await peer.services.list()).items.every(({ running, desired }) => running === desired),
    )

  t.match(await deploy(good), /Creating service shop_app/)
  await settled()
  for (const kind of ['orders', 'carts'])
    t.ok(await eventually(`${kind} are stored`, () => shop(`${kind}/1`, { method: 'PUT', body: '{"item": "Tea"}' })))
  t.match((await peer.stacks.list()).items, [{ name: 'shop', running: 7 }], "the stack is one of skein's")
  t.match(await docker('stack services shop'), /shop_web +replicated +2\/2 +nginx:1.28-alpine +\*:8080->80\/tcp/)

  const before = await state()
  t.match(await deploy(good), /Updating service shop_app/)
  t.strictSame(await state(), before, 'the second deploy changes no service and no task')

  const update = docker(`service update --image ${bad} shop_app`).catch((error: Error) => error.message)
  const skipsAnsible = lacks('ansible-playbook', '--version') || lacks('/usr/bin/python3', '-c', 'import docker')
  await t.test('Ansible', { skip: skipsAnsible, timeout }, async (t) => {
    writeFileSync(`${cwd}/play.json`, JSON.stringify([{ hosts: 'localhost', gather_facts: false, tasks: playbook() }]))
    const play = () =>
      run('ansible-playbook', '-e ansible_python_interpreter=/usr/bin/python3 play.json', { ANSIBLE_PIPELINING: '1' })
    t.match(await play(), /ok=3 +changed=3 /)
    t.match(await play(), /ok=3 +changed=0 /)
    await peer.services.wait([await peer.services.get('extra')])
    await docker('service rm extra')
  })
  t.match(await update, /rollback|rolled back/)
  await eventually('the rollback has ended', async () =>
    /rollback_completed/.test(await docker('service inspect -f {{.UpdateStatus.State}} shop_app')),
  )
  t.match(await docker('service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} shop_app'), good)
  t.match(await docker('service ps --no-trunc shop_app'), /shop:2.* Shutdown +Failed/)
  t.match([await shop('version'), await shop('orders/1')], [{ version: '1' }, { item: 'Tea' }])

  await docker('stack rm shop')
  t.strictSame((await peer.stacks.list()).items, [])
})

function playbook(): readonly object[] {
  const service = {
    name: 'extra',
    image: 'redis:7-alpine',
    args: ['redis-server'],
    env: { B: '2', A: '1' },
    labels: { team: 'a' },
    networks: [{ name: 'extra', aliases: ['spare'] }],
    secrets: [{ secret_name: 'extra', filename: 'key', mode: 0o400 }],
    mounts: [{ type: 'tmpfs', source: '', target: '/data', tmpfs_size: '1M' }],
    publish: [{ published_port: 6380, target_port: 6379 }],
    healthcheck: { test: 'redis-cli ping', interval: '1s' },
    limits: { cpus: 0.5, memory: '64M' },
    placement: { constraints: ['node.hostname == h1'] },
    restart_config: { condition: 'on-failure', delay: '1s', max_attempts: 3 },
    update_config: { parallelism: 2, monitor: '100ms' },
  }
  return [
    { 'community.docker.docker_network': { name: 'extra', driver: 'overlay', attachable: true } },
    { 'community.docker.docker_secret': { name: 'extra', data: 'x' } },
    { 'community.docker.docker_swarm_service': service },
  ]
}
