/** Tests jobs that wait for jobs, steps and fair groups through the public API. `pass(ms)` advances virtual time. */
import t from 'tap'
import { pause } from '../../../../lib/base/pause.js'
import { minimumLevel } from '../../../../lib/base/version.js'
import { createQueue, FinalError, RetryLaterError } from '../../../../lib/features/queues/index.js'
import type { Peer } from '../../../../lib/index.js'
import { graphLinksMax } from '../../../../lib/model/apps/job-flow.js'
import { clock, connect, eventually, freePorts, newToken, pass, startPeer } from '../../support.js'

const problemsOf = async (peer: Peer, what: string) =>
  (await peer.problems()).items.filter(({ id }) => id.startsWith(`queue/${what}/`))

t.test('a diamond runs in order across queues, and its results outlast retention and purges', async (t) => {
  const shop = await startPeer(t, {})
  await shop.namespaces.create({ name: 'shop' })
  const [numbers, texts] = [
    createQueue<number, number>(shop.namespace('shop'), 'n'),
    createQueue<string, string>(shop.namespace('shop'), 't'),
  ]
  await numbers.configure({ keepCompleted: 0 })
  const top = numbers.prepare(1, { id: 'top' })
  const sides = [numbers.prepare(10, { after: [top], delayMs: 5_000 }), numbers.prepare(20, { after: [top] })]
  const bottom = await texts.add('sum', { after: [...sides, texts.prepare('note', { id: 'note' })] })
  t.match(await numbers.get('top'), { state: 'waiting', dependents: { total: 2, items: [{ queue: 'n', state: 'blocked' }] } })
  numbers.work(async ({ data, results }) => data + ((await results(numbers))[0] ?? 0), { concurrency: 9 })
  await pass(120_000)
  t.equal(await numbers.purge(), 0)
  t.match(await numbers.status(), { counts: { completed: 2 } }, 'only the results that are still needed are kept')
  t.match(await texts.get(bottom.id), { state: 'blocked', dependencies: { total: 3, items: [{ queue: 't', id: 'note' }] } })
  texts.work(async ({ data, results }) => `${data} ${await results(numbers)} of ${(await results()).length}`)
  t.equal(await bottom.result(), 'sum 11,21 of 3')
  await eventually('retention catches up', async () => (await numbers.status()).counts.completed === 0 || undefined)
})

t.test('adding a graph again adds none of its jobs', async (t) => {
  const queue = createQueue(await startPeer(t, {}), 'q')
  const byId = () => queue.add(1, { id: 'order', after: [queue.prepare(2, { after: [queue.prepare(3)] })] })
  const byRequest = () => queue.add(1, { requestId: 'once', after: [queue.prepare(2)] })
  t.same([(await byId()).isNew, (await byId()).isNew], [true, false])
  t.equal((await byRequest()).id, (await byRequest()).id)
  t.match(await queue.status(), { counts: { waiting: 2, blocked: 3 }, oldestBlockedMs: 0 })
  t.equal(await queue.purge({ states: ['waiting'] }), 0, 'a job stays while its dependents do')
  t.equal(await queue.purge({ states: ['waiting', 'blocked'] }), 5)
})

t.test('a bad graph is refused whole', async (t) => {
  const peer = await startPeer(t, {})
  await peer.namespaces.create({ name: 'small', quota: { queueJobs: 3 } })
  const [queue, small] = [createQueue(peer, 'q'), createQueue(peer.namespace('small'), 'q')]
  const many = (count: number, data: unknown, of = queue) => Array.from({ length: count }, () => of.prepare(data))
  await queue.addMany([
    { data: 2, id: 'second', after: ['first'] },
    { data: 1, id: 'first' },
  ])
  const writes = [{ key: 'written', value: 'yes' }]
  const cases: [() => Promise<unknown>, string, RegExp][] = [
    [() => queue.add(1, { after: [...many(1, 1), 'typo'], writes }), 'NOT_FOUND', /cannot wait for job typo of queue q/],
    [() => queue.add(1, { id: 'self', after: ['self'] }), 'PRECONDITION', /job self of queue q would wait for itself/],
    [() => queue.add(1, { id: 'a', after: [queue.prepare(1, { after: ['a'] })] }), 'PRECONDITION', /cycle/],
    [() => queue.add(1, { id: 'first', replace: true, after: ['second'] }), 'PRECONDITION', /cycle/],
    [() => queue.add(1, { after: Array(10_001).fill('first') }), 'TOO_LARGE', /10001 dependencies, at most 10000/],
    [() => queue.add(1, { after: many(2, 'x'.repeat(1e6)) }), 'TOO_LARGE', /split the graph/],
    [() => queue.addMany(Array(1_001).fill({ data: 1, after: ['first'] })), 'TOO_LARGE', /1001 jobs/],
    [() => queue.add(1, { after: many(1, 1, small) }), 'INVALID_OPTION', /another namespace/],
    [() => queue.add(1, { after: 'first' as never }), 'INVALID_OPTION', /expected an array/],
    [() => queue.add(1, { after: [Promise.resolve() as never] }), 'INVALID_OPTION', /after\.0/],
    [() => queue.add(1, { ignoreFailures: true }), 'INVALID_OPTION', /the job that waits/],
    [() => small.add(1, { after: many(3, 1, small) }), 'OVER_QUOTA', /queueJobs/],
  ]
  for (const [add, code, message] of cases) await t.rejects(add(), { code: `ERR_SKEIN_${code}`, message })
  t.same(
    [(await queue.status()).totals.added, (await small.status()).totals.added, await peer.kv.getText('written')],
    [2, 0, undefined],
  )
  await small.add(1, { after: [createQueue(peer.namespace('small'), 'r').prepare(1, { after: many(1, 1, small) })] })
  await peer.namespaces.remove('small', { purge: true })
  await eventually('the namespace goes with its flow', async () => (await peer.namespaces.list()).items.length < 2 || undefined)
})

for (const state of ['dead', 'cancelled'] as const)
  t.test(`a ${state} dependency blocks its dependents, is named, and resumes them when it is retried`, async (t) => {
    const peer = await startPeer(t, {})
    const [charges, steps] = [createQueue<null, string>(peer, 'charges'), createQueue<null, unknown>(peer, 'steps')]
    await charges.configure({ keepDead: 0, keepCompleted: 0 })
    const charge = await charges.add(null, { after: [steps.prepare(null)] })
    const ship = await steps.add(null, { after: [charge], group: 'order' })
    const report = await steps.add(null, { after: [charge], group: 'order', ignoreFailures: true })
    if (state === 'cancelled') await charges.cancel(charge.id)
    let isBroken = true
    charges.work(({ attempt }) => (isBroken ? Promise.reject(new FinalError('declined')) : `paid in attempt ${attempt}`))
    steps.work(async ({ outcomes }) =>
      (await outcomes(charges)).map((each) => (each.status === 'fulfilled' ? each.value : each.reason.code)),
    )
    t.same(await report.result(), [state === 'dead' ? 'ERR_SKEIN_JOB_FAILED' : 'ERR_SKEIN_JOB_CANCELLED'])
    await pass(60_000)
    t.match(await steps.get(ship.id), { state: 'blocked', attempts: 0, dependencies: { items: [{ id: charge.id, state }] } })
    t.match(await problemsOf(peer, 'dependencies'), [
      { title: /steps has 1 job blocked/, detail: `a ${state} job of queue charges` },
    ])
    isBroken = false
    t.equal(await charges.retry({ ids: [charge.id] }), 1)
    t.same(await ship.result(), ['paid in attempt 1'])
    t.same(await problemsOf(peer, 'dependencies'), [])
  })

t.test('parents wait for children in their own queue and group without holding the only slot', async (t) => {
  const peer = await startPeer(t, {})
  const queue = createQueue<number | 'split' | 'join', number>(peer, 'q')
  queue.work(async ({ data, commit, results }) => {
    commit([], [{ key: typeof data, increment: 1 }])
    if (data === 'split')
      throw new RetryLaterError({ data: 'join', after: [1, 2, 3].map((n) => queue.prepare(n, { group: 'g' })) })
    return data === 'join' ? (await results(queue)).reduce((a, b) => a + b) : data
  })
  const parents = await queue.addMany([{ data: 'split', group: 'g' }, { data: 'split' }])
  t.same(await Promise.all(parents.map((each) => each.result())), [6, 6])
  t.same([await peer.kv.getText('string'), await peer.kv.getText('number')], ['4', '6'])
})

t.test('a step that is refused stores nothing, and fails its attempt with the reason', async (t) => {
  const peer = await startPeer(t, {})
  const [queue, children, failures] = [createQueue<string>(peer, 'q'), createQueue(peer, 'children'), [] as string[]]
  queue.work(
    ({ id, data, commit }) => {
      commit(data === 'check' ? [{ key: 'absent', version: 1 }] : [], [{ key: 'steps', increment: 1 }])
      const after = { missing: ['typo'], cycle: [id], large: [1, 2].map(() => children.prepare('x'.repeat(1e6))) }[data] ?? []
      throw new RetryLaterError({ data: 'next', after: [children.prepare(1), ...after] })
    },
    { onFailed: ({ message }) => void failures.push(message) },
  )
  for (const [id, message] of Object.entries({
    check: /key absent/,
    missing: /typo of queue q does not/,
    cycle: /itself/,
    large: /bytes/,
  })) {
    await t.rejects((await queue.add(id, { id, attemptsMax: 1 })).result(), { code: 'ERR_SKEIN_JOB_FAILED', message })
    t.match(await queue.get(id), { data: id })
    await eventually('onFailed hears of it', async () => failures.find((each) => message.test(each)))
  }
  t.same([(await children.status()).totals.added, await peer.kv.getText('steps')], [0, undefined])
})

t.test('a cluster that is not upgraded yet refuses graphs, and fails steps instead of dropping them', async (t) => {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const options = {
    join: `skein://${newToken()}@${addresses.join()}`,
    expect: 3,
    labels: { 'skein.hold-level': `${minimumLevel}` },
  }
  const [peer] = await Promise.all(addresses.map((listen) => startPeer(t, { ...options, listen })))
  const [queue, message] = [createQueue(peer!, 'q'), /needs every manager to understand level 11/]
  await t.rejects(queue.add(1, { after: [queue.prepare(2)] }), { code: 'ERR_SKEIN_PRECONDITION', message })
  queue.work(({ data, attempt, commit }) => {
    if (attempt > 1) return 'postponed'
    if (data === 'cause') throw new RetryLaterError({ delayMs: 0, cause: new Error('status 429') })
    commit([], [{ key: 'step', value: 'next' }])
    throw new RetryLaterError({ delayMs: 0 })
  })
  await t.rejects((await queue.add(1, { attemptsMax: 1 })).result(), { code: 'ERR_SKEIN_JOB_FAILED', message })
  t.equal(await (await queue.add('cause', { attemptsMax: 1 })).result(), 'postponed')
  t.match(await queue.status(), { totals: { added: 2, lost: 0 } })
})

t.test('results that exceed one response arrive whole and in order', async (t) => {
  const queue = createQueue<number, string>(await startPeer(t, {}), 'q')
  queue.work(async ({ data, results }) =>
    data < 9 ? String(data).repeat(200_000) : (await results(queue)).map((text) => text[0]).join(''),
  )
  const all = await queue.add(9, { after: [7, 6, 5, 4, 3, 2, 1].map((n) => queue.prepare(n, { priority: -n })) })
  t.equal(await all.result(), '7654321')
})

t.test('a call and a step can each add a graph of the largest size', async (t) => {
  const peer = await startPeer(t, {})
  await using client = await connect(await peer.invite('worker'))
  const [parents, children] = [createQueue(client, 'parents'), createQueue(client, 'children')]
  const after = () => Array.from({ length: graphLinksMax }, () => children.prepare(1))
  // A chain takes the most values in a request.
  let chain = children.prepare(1)
  for (let length = 1; length < graphLinksMax; length++) chain = children.prepare(1, { after: [chain] })
  const items = Array.from({ length: 1_000 }, (_, at) => ({ data: null, delayMs: 3_600_000, after: at === 0 ? [chain] : [] }))
  await parents.addMany(items, { writes: items.map((_, at) => ({ key: `${at}`, value: 'v', ttlMs: 60_000 })) })
  parents.work(() => Promise.reject(new RetryLaterError({ after: after() })))
  const { id } = await parents.add(null)
  await eventually('the step is stored', async () => (await parents.get(id))?.dependencies)
  t.match([await parents.status(), await children.status()], [{ totals: { lost: 0 } }, { totals: { added: 2 * graphLinksMax } }])
})

t.test('groups take turns', async (t) => {
  const [queue, order] = [createQueue(await startPeer(t, {}), 'q'), [] as unknown[]]
  const jobs = await queue.addMany([...'aaabbbc'].map((group) => ({ data: null, group })))
  queue.work(({ group }) => pause(clock, 10).then(() => void order.push(group)))
  await Promise.all(jobs.map((each) => each.result()))
  t.equal(order.join(''), 'abcabab')
})

t.test('jobs that are stuck behind their group show in the status and the problems', async (t) => {
  const peer = await startPeer(t, {})
  const queue = createQueue(peer, 'q')
  await queue.addMany([
    { data: 1, id: 'first', group: 'g', delayMs: 3_600_000 },
    { data: 2, group: 'g' },
  ])
  await pass(610_000)
  const { oldestWaitingMs, oldestBlockedMs = 0 } = await queue.status()
  t.same([oldestWaitingMs, oldestBlockedMs >= 610_000], [0, true])
  t.match(await problemsOf(peer, 'groups'), [{ title: /stuck behind their group/ }])
  await queue.cancel('first')
  t.same([(await queue.status()).oldestBlockedMs, await problemsOf(peer, 'groups')], [0, []])
})

t.test('the types reject a schedule without a time, and replace without an id', async (t) => {
  const [queue, invalid] = [createQueue(await startPeer(t, {}), 'q'), { code: 'ERR_SKEIN_INVALID_OPTION' }]
  // @ts-expect-error
  await t.rejects(queue.schedule('s', 1, { runsMax: 1 }), invalid)
  // @ts-expect-error
  await t.rejects(queue.add(1, { replace: true }), invalid)
  // @ts-expect-error
  await t.rejects(queue.addMany([{ data: 1, replace: true }]), invalid)
  t.equal((await queue.addMany([{ data: 1, id: 'a', replace: true }, { data: 2 }])).length, 2)
})
