/**
 * Tests the conventions that all public API calls share: copying of arguments and results, `wait`, `deadlineMs`, `onWarning` and
 * helpful errors. The peer runs in virtual time, which `pass(ms)` advances. The inline driver runs its tasks as functions.
 */
import { once } from 'node:events'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createQueue } from '../../../../lib/features/queues/queue.js'
import { inlineDriver, type WarningListener } from '../../../../lib/index.js'
import { methodsOf } from '../../../cluster/control/client/calls/methods.js'
import { lastRows, rows } from '../../../cluster/control/client/calls/rows.js'
import { overwrite } from '../../../cluster/control/client/calls/values.js'
import { all } from '../../callbacks/table.js'
import { eventually, pass, startPeer, type Teardown } from '../../support.js'

const specOf = (name: string, command = name) => ({ name, task: { driver: 'inline', command: [command] } })

async function start(t: Teardown) {
  const [logged, warned, app] = [[] as string[], [] as string[], { isBroken: true }]
  const driver = inlineDriver({
    functions: {
      web: async ({ signal }) => void (await once(signal, 'abort')),
      slow: () => pass(3_000),
      async crash({ signal, log }) {
        log('no DATABASE_URL')
        return app.isBroken ? 3 : void (await once(signal, 'abort'))
      },
    },
  })
  const logger = { ...silentLogger, warn: (_: object, text: string) => void logged.push(text) }
  const onWarning: WarningListener = (text, { code }) => warned.push(`${code}: ${text}`)
  return { peer: await startPeer(t, { name: 'a', drivers: [driver], logger }), logged, warned, onWarning, app }
}

t.test('every public method has a row in the table of calls', async (t) => {
  // `rows` and `lastRows` form a shared table, keyed by method name, with which other tests call every method.
  t.strictSame([...methodsOf((await start(t)).peer).keys()].sort(), Object.keys({ ...rows, ...lastRows }).sort())
})

t.test('calls on the leader copy their input at once, and return copies', async (t) => {
  const { services, kv } = (await start(t)).peer
  const spec = { ...specOf('web'), labels: { customer: 'ada' } }
  const created = services.create(spec)
  spec.labels.customer = 'bob'
  /** Mutates the result in place, which must not reach the stored service. */
  overwrite(await created)
  const updated = await services.update('web', (edited) => Object.assign(edited, { mode: { replicas: 2 } }))
  t.match(updated.spec, { labels: { customer: 'ada' }, mode: { replicas: 2 } })
  await kv.put('greeting', '5 €')
  const { value } = await kv.read('greeting')
  t.equal(String(value), '5 €')
  t.ok(isDeepStrictEqual(value, new TextEncoder().encode('5 €')))
})

t.test('a waiting call warns at once why a task does not start, and its error gives the same reason', async (t) => {
  const { peer, logged } = await start(t)
  // Each row is: a spec that cannot run, the early warning, and the message of the final error.
  for (const [spec, cause, message] of [
    [specOf('typo'), /^typo\.1 cannot start on a: /, /; typo\.1 cannot start on a: /],
    [
      { name: 'box', task: { driver: 'other', command: ['box'] } },
      /^box\.1 cannot start: no suitable/,
      /; box\.1 has not started: no suitable/,
    ],
    [
      specOf('crash'),
      /^crash\.1 failed on a: exited with code 3$/,
      /ms; crash\.1 failed on a: exited with code 3 .*\n.*\n {2}no DATABASE_URL$/,
    ],
  ] as const) {
    const failure = peer.services.create(spec, { wait: true, deadlineMs: 4_000 }).catch((error: unknown) => error)
    await pass(1_500)
    t.match(logged, [cause])
    t.match(
      (
        await peer.services
          .converge(spec.name, { onWarning() {} })
          [Symbol.asyncIterator]()
          .next()
      ).value,
      { startFailure: cause, crashOutput: spec.name === 'crash' ? ['no DATABASE_URL'] : undefined },
    )
    t.match(await failure, { code: 'ERR_SKEIN_NOT_CONVERGED', message })
    t.equal(logged.splice(0).length, 1)
  }
})

t.test('a wait still succeeds after a crash, and a healthy service gives no warning', async (t) => {
  const { peer, logged, warned, onWarning, app } = await start(t)
  await peer.services.create(specOf('web'), { wait: true, onWarning })
  await peer.services.restart('web', { wait: true, onWarning })
  await peer.services.create(specOf('crash'))
  const outcomes = peer.services.wait('crash', { onWarning })
  await eventually('the crash is reported', async () => warned.length > 0)
  app.isBroken = false
  t.match(await outcomes, [{ state: 'converged' }])
  t.strictSame([warned, logged], [['task-start: crash.1 failed on a: exited with code 3'], []])
})

t.test('a start does not report a crash from before the stop', async (t) => {
  const { peer, warned, onWarning, app } = await start(t)
  await peer.services.create(specOf('crash'))
  const observed = async () => (await peer.tasks.list({ service: 'crash' })).items.map(({ observed }) => observed)
  await eventually('it crashes', async () => (await observed()).includes('failed'))
  app.isBroken = false
  await eventually('it runs', async () => (await observed()).includes('running'))
  await pass(60_000)
  await peer.services.stop('crash', { wait: true })
  await peer.services.start('crash', { wait: true, onWarning })
  t.strictSame(warned, [])
})

t.test('converge warns if it is only awaited, and refuses a removed option', async (t) => {
  const { peer, logged } = await start(t)
  await peer.services.create(specOf('web'))
  t.throws(() => peer.services.converge('web', { timeoutMs: 1 } as never), /unknown option timeoutMs; did you mean deadlineMs/)
  const steps = await all(await Promise.resolve(peer.services.converge('web')))
  t.same([steps.length > 1, logged], [true, []])
  await Promise.resolve(peer.services.converge('web'))
  await eventually('it warns', async () => logged.length > 0)
  t.match(logged, [/does not wait/])
  const controller = new AbortController()
  controller.abort()
  await t.rejects(all(peer.services.converge('web', controller)), { code: 'ERR_SKEIN_ABORTED' })
})

t.test('a wait by name reports a rollback', async (t) => {
  const { services } = (await start(t)).peer
  await services.create(specOf('web'), { wait: true })
  await t.rejects(
    services.update('web', () => specOf('web', 'crash'), { wait: true }),
    { code: 'ERR_SKEIN_ROLLED_BACK' },
  )
  await t.rejects(services.wait(['web']), { code: 'ERR_SKEIN_ROLLED_BACK' })
})

t.test('a wait by name reports the rollback of a restart', async (t) => {
  let starts = 0
  const driver = inlineDriver({
    functions: { web: async ({ signal }) => (++starts === 2 ? 1 : void (await once(signal, 'abort'))) },
  })
  const { services } = await startPeer(t, { drivers: [driver] })
  await services.create(specOf('web'), { wait: true })
  await t.rejects(services.restart('web', { wait: true }), { code: 'ERR_SKEIN_ROLLED_BACK' })
  await t.rejects(services.wait('web', { after: 'restart' }), { code: 'ERR_SKEIN_ROLLED_BACK' })
  await services.restart('web')
  t.match(await services.wait('web', { after: 'restart' }), [{ state: 'converged' }])
})

t.test('every wait takes deadlineMs', async (t) => {
  const { peer, warned, onWarning } = await start(t)
  const o = { deadlineMs: 1_500 }
  await peer.services.create(specOf('typo'))
  await t.rejects(all(peer.services.converge('typo', o)), { message: /after 1500 ms/ })
  const [goal, updates] = [{ type: 'converged', service: 'typo' } as const, [] as { goal: unknown }[]]
  for await (const each of peer.follow([goal], o)) updates.push(each)
  t.match(updates.at(-1), { error: { message: /after 1500 ms/ } })
  t.equal(updates.at(-1)?.goal, goal)
  await t.rejects((await createQueue(peer, 'mail').add(1)).result(o), { code: 'ERR_SKEIN_TIMEOUT' })
  const run = await peer.jobs.run(specOf('slow'))
  await t.rejects(run.wait(o), { code: 'ERR_SKEIN_TIMEOUT' })
  t.match(await run.wait(), { exitCode: 0 })
  const unplaced = await peer.jobs.run({ task: { driver: 'other', command: ['box'] } }, { onWarning })
  await t.rejects(unplaced.wait(o), { code: 'ERR_SKEIN_TIMEOUT' })
  t.match(warned, [/^task-start: .* cannot start: no suitable node/])
})

const withIgnoredReplicas = {
  ...specOf('api'),
  mode: { replicas: 1 },
  autoscale: { min: 1, max: 2, queue: { name: 'mail', target: 1 } },
}

t.test('each form of warning reaches onWarning once, with its code', async (t) => {
  const { peer, logged, warned, onWarning } = await start(t)
  const [o, queue] = [{ onWarning }, createQueue(peer, 'mail')]
  await peer.access.create({ name: 'ci', role: 'deployer' }, o)
  await peer.tokens.rotate('manager', o)
  await peer.services.create(withIgnoredReplicas, o)
  for (const release of ['1', '2', '1']) await peer.services.ensure({ ...specOf('web'), labels: { release } }, o)
  await queue.cancel((await queue.add(1, { id: 'one' })).id)
  await queue.add(1, { id: 'one', ...o })
  await peer.stacks.deploy({ name: 'shop', text: 'services:\n  app:\n    x-skein-driver: inline\n    command: web && web' }, o)
  t.strictSame(
    warned.map((line) => line.split(':')[0]),
    ['access', 'access', 'option', 'service', 'queue', 'stack-file'],
  )
  t.strictSame(logged, [])
  await t.rejects(peer.services.create(specOf('api'), { onWarning: true as never }), {
    message: /^onWarning: expected a function/,
  })
})

t.test('common mistakes are explained', async (t) => {
  const { peer } = await start(t)
  const web = await peer.services.create(specOf('web'))
  for (const [change, message] of [
    [web.spec, /change: expected a function/],
    [() => Promise.reject(new Error('late')), /must not be async/],
    [() => undefined, /returned undefined; return the new spec/],
  ] as const)
    await t.rejects(peer.services.update(web, change as never), { code: 'ERR_SKEIN_INVALID_OPTION', message })
  await t.rejects(createQueue(peer, 'mail').add(1, { maxAttempts: 3 } as never), { message: /did you mean attemptsMax\?/ })
  await t.rejects(peer.services.list({ signal: AbortSignal.abort() }), { code: 'ERR_SKEIN_ABORTED' })
})

t.test('a long list of jobs may be emptied right after addMany', async (t) => {
  const jobs = Array.from({ length: 10_002 }, (_, data) => ({ data }))
  const added = createQueue((await start(t)).peer, 'mail').addMany(jobs)
  jobs.length = 0
  t.equal((await added).length, 10_002)
})

t.test('a listener added with once is called once, unless it was removed', async (t) => {
  const { peer } = await start(t)
  const calls = { on: 0, once: 0, removed: 0 }
  const removed = () => calls.removed++
  peer
    .on('member', () => calls.on++)
    .once('member', () => calls.once++)
    .once('member', removed)
    .off('member', removed)
  for (const name of ['b', 'c']) await startPeer(t, { name, join: await peer.invite('worker') })
  await eventually('both peers are reported', async () => calls.on >= 2)
  t.has(calls, { once: 1, removed: 0 })
})

t.test('onWarning may be a method of a class', async (t) => {
  class Options {
    readonly #codes: string[]
    constructor(codes: string[]) {
      this.#codes = codes
    }
    onWarning(_text: string, { code }: { readonly code: string }): void {
      this.#codes.push(code)
    }
  }
  const [{ peer }, codes] = [await start(t), [] as string[]]
  const optionsWith = <T extends object>(more: T) => Object.assign(new Options(codes), more)
  const queue = createQueue(peer, 'mail')
  await peer.access.create({ name: 'ci', role: 'deployer' }, new Options(codes))
  await peer.services.create(withIgnoredReplicas, new Options(codes))
  await queue.cancel((await queue.add(1, { id: 'one' })).id)
  await queue.add(1, optionsWith({ id: 'one' }))
  await t.rejects(peer.services.create(specOf('typo'), optionsWith({ wait: true, deadlineMs: 2_000 })))
  t.strictSame(codes, ['access', 'option', 'queue', 'task-start'])
})
