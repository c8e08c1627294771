/**
 * Tests what a script that deploys stacks can rely on: outcomes, pruning and the order of removal.
 * `stack(command, name, services)` runs the CLI against a real peer, and returns its JSON output and exit code: 3 for rolled
 * back, 4 for failed and 124 for a timeout. `good` is a service that sleeps, and `broken` cannot start. A successor is the
 * service that replaces a pruned one.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { eventually } from '../../../support/cluster.js'
import { freePorts } from '../../../support/ports.js'
import { broken, deploy, files, good, httpPort, peer, services, skein, stack } from '../../script-support.js'

const publishedPorts = async (count: number) => (await freePorts(count)).map((port) => ({ target: port, published: port }))

const server = {
  command: [process.execPath, '-e', 'net.createServer((socket) => socket.end()).listen(process.env.PORT)'],
  deploy,
}

await t.test('a deploy reports the outcome of each service, and the worst outcome decides the exit code', async (t) => {
  await stack('deploy', 's', { a: good, b: good })
  t.match(await stack('deploy', 's', { a: broken, b: { ...good, environment: { A: '1' } }, c: broken }), {
    code: 4,
    services: [
      { name: 's_a', outcome: 'rolled-back' },
      { name: 's_b', outcome: 'converged', rollout: { phase: 'completed' } },
      { name: 's_c', outcome: 'failed', running: 0 },
    ],
  })
})

await t.test('a deploy that only scales one service resumes no rollout of another', async (t) => {
  const pausing = { ...deploy, update_config: { monitor: '100ms', failure_action: 'pause' } }
  await stack('deploy', 'q', { a: { ...good, deploy: pausing }, b: good })
  const a = { ...broken, deploy: pausing }
  t.equal((await stack('deploy', 'q', { a, b: good })).code, 4)
  const { specVersion } = await services.get('q_a')
  t.equal((await stack('deploy', 'q', { a, b: { ...good, deploy: { ...deploy, replicas: 2 } } })).code, 4)
  t.has(await services.get('q_a'), { specVersion })
  const patient = { ...a, deploy: { ...pausing, update_config: { monitor: '1s', failure_action: 'pause' } } }
  t.match(await stack('deploy --detach', 'q', { a: patient, b: good }), { updated: ['q_a'] }, 'a changed policy is a change')
})

await t.test('nothing is pruned, and no route moves, before the successor works', async (t) => {
  const route = { 'x-skein-routes': ['shop.test'] }
  // The running services that declare an HTTP route.
  const holders = async () =>
    (await services.list()).items.filter(({ spec, running }) => spec.routes?.length && running > 0).map(({ name }) => name)
  await stack('deploy', 'r', { old: { ...server, ...route } })
  for (const flags of ['--prune', '--prune --detach']) {
    t.has(await stack(`deploy ${flags}`, 'r', { blue: { ...broken, ...route } }), { code: 4 })
    t.strictSame(await holders(), ['r_old'])
  }
  // This service runs but never listens.
  const deaf = { ...good, ...route, deploy: { update_config: { monitor: '100ms', 'x-skein-progress-deadline': '1s' } } }
  t.match(await stack('deploy --prune', 'r', { deaf }), { code: 4, error: { message: /r_deaf does not serve its route/ } })
  t.strictSame(await holders(), ['r_deaf', 'r_old'], 'both declare the route')
  const walk = JSON.stringify(await peer.why(`http://shop.test:${httpPort}/`, { address: '127.0.0.1' }))
  t.equal(/r_(old|deaf)/.exec(walk)?.[0], 'r_old', 'the route still leads to the old service')
  await services.remove('r_deaf')
  const nowhere = { ...good, deploy: { mode: 'global', placement: { constraints: ['node.labels.a==1'] } } }
  t.match(await stack('deploy --prune', 'r', { agent: nowhere }), { code: 124, error: { message: /nothing is pruned/ } })
  t.match(await stack('deploy --prune', 'r', { blue: good, green: { ...server, ...route } }), {
    code: 0,
    removed: ['r_old', 'r_agent'],
  })
  t.equal((await stack('deploy', 'r', { blue: { ...broken, ...route }, green: good })).code, 3)
  t.strictSame(await holders(), ['r_green'])
  t.equal((await stack('deploy', 'r', { blue: { ...server, ...route }, green: good })).code, 0)
  t.strictSame(await holders(), ['r_blue'])
  t.equal((await stack('deploy --detach', 'r', { green: { ...server, ...route }, blue: good })).code, 0)
})

await t.test('a route moves in one write, so no request finds it missing', async (t) => {
  const route = { 'x-skein-routes': ['moving.test'] }
  await stack('deploy', 'm', { blue: { ...server, ...route }, green: server })
  await stack('deploy', 'm', { blue: server, green: { ...server, ...route } })
  // With a port of their own, the tasks need no change to take a route.
  await services.update('m_blue', (spec) => ({ ...spec, ports: [{}] }), { wait: true })
  const [blue, green] = [await services.get('m_blue'), await services.get('m_green')]
  const since = (await services.list()).version
  // `takeFrom` names the services from which the new spec may take over a route.
  const takeBack = (takeFrom: string[]) =>
    services.replace('m_blue', { ...green.spec, name: 'm_blue' }, blue.version, { takeFrom })
  await t.rejects(takeBack(['m_blue']), { code: 'ERR_SKEIN_PORT_IN_USE' }, 'only from the named services')
  const risky = { ...green.spec, name: 'm_blue', task: { command: ['false'] } }
  const rejection = { code: 'ERR_SKEIN_PRECONDITION', message: /rollback/ }
  await t.rejects(services.replace('m_blue', risky, blue.version, { takeFrom: ['m_green'] }), rejection)
  t.equal((await stack('deploy --prune', 'm', { next: { ...server, ...route } })).code, 0)
  const next = await services.get('m_next')
  const written = []
  for await (const change of peer.watch({ kinds: ['service'], since })) {
    if (change.type === 'removed') break
    if (change.type === 'set') written.push(`${change.object.id} ${Math.ceil(change.version)}`)
  }
  const versionsOf = (id: string, all: string[]) => all.filter((each) => each.startsWith(id)).map((each) => each.split(' ')[1])
  // The write that takes the route from `green` must have the same version as a write to `next`, so that both are one commit.
  const [handOverVersion] = versionsOf(green.id, written)
  t.ok(handOverVersion !== undefined && versionsOf(next.id, written).includes(handOverVersion), written.join())
})

await t.test('a pruned service whose port the successor needs is stopped, and returns if the successor fails', async (t) => {
  const ports = await publishedPorts(1)
  await stack('deploy', 'h', { old: { ...good, ports } })
  const { code, created } = await stack('deploy --prune', 'h', { next: { ...broken, ports } })
  t.strictSame([code, created], [4, []])
  await eventually('the old service runs', async () => (await services.get('h_old')).running === 1)
  const slow = { ...good, ports, healthcheck: { test: 'false', start_period: '10m' } }
  t.equal((await stack('deploy --prune --timeout 5s', 'h', { next: slow })).code, 124)
  await eventually('it also runs after a timeout', async () => (await services.get('h_old')).running === 1)
  t.match(await stack('deploy --prune', 'h', { next: { ...good, ports } }), { code: 0, removed: ['h_old'] })
})

await t.test('a pruned service also returns if the deploy ends before it has begun to wait for the successor', async (t) => {
  const ports = await publishedPorts(1)
  await stack('deploy', 'late', { old: { ...good, ports } })
  const file = join(files, 'late.yaml')
  writeFileSync(file, JSON.stringify({ services: { next: { ...good, ports } } }))
  const ending = new AbortController()
  const deployed = peer.stacks.deploy(
    { file, name: 'late' },
    {
      prune: true,
      signal: ending.signal,
      onProgress: (event) => event.type === 'change' && event.name === 'late_next' && ending.abort(),
    },
  )
  await t.rejects(deployed, { code: 'ERR_SKEIN_ABORTED' })
  t.has(await services.get('late_old'), { desired: 1 })
  await t.rejects(services.get('late_next'), { code: 'ERR_SKEIN_NOT_FOUND' })
})

await t.test('a new successor must pass its whole monitoring period before anything is pruned', async (t) => {
  await stack('deploy', 'w', { old: good })
  const next = { command: ['sh', '-c', 'sleep 7; exit 1'], deploy: { ...deploy, update_config: { monitor: '10m' } } }
  t.match(await stack('deploy --prune', 'w', { next }), { code: 4 })
  t.equal((await services.get('w_old')).running, 1)
})

await t.test('all pruned services return if their common successor fails', async (t) => {
  const [first, second] = await publishedPorts(2)
  await stack('deploy', 'm', { a: { ...good, ports: [first] }, b: { ...good, ports: [second] } })
  t.equal((await stack('deploy --prune', 'm', { both: { ...broken, ports: [first, second] } })).code, 4)
  t.strictSame([(await services.get('m_a')).desired, (await services.get('m_b')).desired], [1, 1])
})

await t.test('a pruned service stays stopped while an updated successor has its port', async (t) => {
  const ports = await publishedPorts(1)
  await stack('deploy', 'u', { old: { ...good, ports }, next: good })
  const pausing = { ...broken, ports, deploy: { ...deploy, update_config: { failure_action: 'pause' } } }
  t.equal((await stack('deploy --prune', 'u', { next: pausing })).code, 4)
  t.equal((await services.get('u_old')).desired, 0)
  t.equal((await stack('deploy', 'u', { old: { ...good, ports }, next: good })).code, 0, 'the earlier files bring it back')
})

await t.test('stack rm stops a service only after the services that depend on it', async (t) => {
  const noting = (name: string, first: string) => ({
    ...good,
    command: ['sh', '-c', `trap '${first} echo ${name} >> ${files}/ends; exit' TERM; touch ${files}/${name}; sleep 1000 & wait`],
  })
  await stack('deploy', 'o', { a: noting('db', ''), b: { ...noting('app', 'sleep 0.5;'), depends_on: ['a'] } })
  await eventually('both have set their traps', async () => ['db', 'app'].every((name) => existsSync(join(files, name))))
  t.equal((await skein('stack rm o')).code, 0)
  t.equal(readFileSync(join(files, 'ends'), 'utf8'), 'app\ndb\n')
})
