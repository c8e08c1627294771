/** Tests what a new user is told after the usual first mistakes, in virtual time. */
import t from 'tap'
import { pause } from '../../../lib/base/pause.js'
import { inlineDriver } from '../../../lib/index.js'
import { fakeDeps, run } from '../../support/cli/fake-deps.js'
import { clock, connect, eventually, pass, startPeer } from '../support.js'

t.test("a crash's event and the failed deploy show the error's message, however long its stack trace is", async (t) => {
  const crash = async ({ log }: { log(line: string): void }) => {
    for (const line of ['Error: no database', ...Array(40).fill('    at connect (db.js:1:1)')]) log(line)
    throw new Error('crashed')
  }
  const peer = await startPeer(t, { listen: '127.0.0.1:0', drivers: [inlineDriver({ functions: { crash } })] })
  const spec = { name: 'web', task: { driver: 'inline', command: ['crash'] }, restart: { when: 'none' } } as const
  await t.rejects(peer.services.create(spec, { wait: true }), { message: /\n {2}Error: no database\n/ })
  const deps = fakeDeps({ env: { SKEIN_CONNECT: await peer.invite('manager') }, clock, connect })
  await eventually('the event is listed', async () => (await run(deps, 'events')) === 0 && deps.out().includes('db.js'))
  t.match(deps.out(), '  | Error: no database\n')
})

t.test('a second create says that the service exists, whatever else the two would compete for', async (t) => {
  const peer = await startPeer(t, {})
  await peer.namespaces.create({ name: 'team', allow: ['process'], quota: { services: 1 } })
  const base = { mode: { replicas: 0 }, task: { command: ['sleep'] } }
  const cases = [
    [peer, { ...base, name: 'plain' }],
    [peer, { ...base, name: 'port', ports: [{ published: 18_090, mode: 'host' }] }],
    [peer.namespace('team'), { ...base, name: 'quota' }],
  ] as const
  for (const [{ services }, spec] of cases) {
    const results = await Promise.allSettled([services.create(spec), services.create(spec)])
    const error = { code: 'ERR_SKEIN_ALREADY_EXISTS', message: /exists already.*services\.ensure/, detail: { name: spec.name } }
    t.match(results, [{ status: 'fulfilled' }, { reason: error }], `${spec.name}, at the same time`)
    await t.rejects(services.create(spec), error, spec.name)
  }
  const retried = () => peer.services.create({ ...base, name: 'retried' }, { requestId: 'one' })
  t.equal((await retried()).id, (await retried()).id, 'a retry is no second create')
})

t.test('a call with wait gives up at its deadline', async (t) => {
  const peer = await startPeer(t, { drivers: [inlineDriver({ functions: { crash: async () => 3 } })] })
  const beganMs = clock.now()
  const spec = { name: 'web', task: { driver: 'inline', command: ['crash'] } }
  await t.rejects(peer.services.create(spec, { wait: true, deadlineMs: 2_000 }), { code: 'ERR_SKEIN_NOT_CONVERGED' })
  t.ok(clock.now() - beganMs < 4_000, `after ${clock.now() - beganMs} virtual ms`)
})

t.test('a function that returns at once is told to await its signal', async (t) => {
  const peer = await startPeer(t, { drivers: [inlineDriver({ functions: { hello: async () => {} } })] })
  const spec = { name: 'web', task: { driver: 'inline', command: ['hello'] } }
  await t.rejects(peer.services.create(spec, { wait: true, deadlineMs: 30_000 }), { message: /await once\(signal, 'abort'\)/ })
})

t.test('a deploy whose program keeps exiting with 0 says so after two runs, and its cures work', async (t) => {
  const runs: number[] = []
  const peer = await startPeer(t, {
    listen: '127.0.0.1:0',
    drivers: [{ ...inlineDriver({ functions: { hello: async () => void runs.push(clock.now()) } }), name: 'process' }],
  })
  const cwd = t.testdir({ 'compose.yaml': 'services: { web: { command: hello, deploy: { restart_policy: { delay: 3s } } } }' })
  const env = { SKEIN_CONNECT: await peer.invite('manager') }
  for (const line of ['service create --name web --restart-delay 3s -- hello', 'stack deploy -c compose.yaml shop']) {
    const deps = fakeDeps({ cwd, env, clock, connect })
    runs.length = 0
    const code = run(deps, `--timeout 30s ${line}`)
    await eventually('it is said', async () => deps.err().includes('web.1 keeps exiting with code 0'))
    t.equal(runs.length, 2, line)
    t.not(await code, 0)
    t.match(deps.err(), /NOT_CONVERGED.*keeps exiting with code 0.*on-failure/)
    t.notMatch(deps.err(), 'has not started')
    await peer.services.remove(line.startsWith('stack') ? 'shop_web' : 'web', { wait: true })
  }
  for (const cure of ['--restart-condition on-failure', '--mode replicated-job', '--schedule @hourly', '--restart-delay 1m']) {
    const deps = fakeDeps({ env, clock, connect })
    t.strictSame(
      [await run(deps, `service create --name web ${cure} -- hello`), deps.err().includes('keeps exiting')],
      [0, false],
      cure,
    )
    await peer.services.remove('web', { wait: true })
  }
})

t.test('a worker that exits with 0 after a long run is not blamed for another failure', async (t) => {
  const peer = await startPeer(t, {
    drivers: [inlineDriver({ functions: { work: ({ signal }) => pause(clock, 300_000, signal) } })],
  })
  const task = { driver: 'inline', command: ['work'] }
  await peer.services.create({ name: 'web', task, placement: { maxPerNode: 1 } }, { wait: true })
  await pass(700_000)
  const error = await peer.services.scale('web', 2, { wait: true, deadlineMs: 20_000 }).catch((error: unknown) => error)
  t.match(error, { code: 'ERR_SKEIN_NOT_CONVERGED' })
  t.notMatch(error, { message: /keeps exiting/ })
})
