/** Tests which certificate a worker gets for its tasks, and when the leader restarts a service for a renewed one. */
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { hourMs } from '../../../../lib/base/clock.js'
import { silentLogger } from '../../../../lib/base/logger.js'
import { SecretFeed } from '../../../../lib/control/dispatcher/secret-feed.js'
import type { ProblemContext } from '../../../../lib/control/manager/problem-context.js'
import { preDeployGate } from '../../../../lib/control/orchestrator/jobs/pre-deploy.js'
import { newKey } from '../../../../lib/features/routes/acme-order.js'
import { certificateRestarts, findMountProblems, predates } from '../../../../lib/features/routes/mounted-certificates.js'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import type { Service, ServiceSpec } from '../../../../lib/model/spec/service.js'
import { acmeSecretName } from '../../../../lib/model/traffic/http-route.js'
import { certificateRefId } from '../../../../lib/model/traffic/mounted-certificate.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import type { StoreView } from '../../../../lib/protocol/store/view.js'
import { selfSigned } from '../../../support/self-signed.js'
import { found, newestLevel, openHarness } from '../../protocol/store/harness.js'

const [host, id] = ['mail.test', 'secret000001']
const [first, second] = [selfSigned(`DNS:${host}`), selfSigned(`DNS:${host}`)]
const issue: Op = { op: 'secret.create', id, name: acmeSecretName(host), labels: {}, sealed: Buffer.from(first) }
const renew = (pem: string): Op => ({ op: 'secret.renew', id, labels: {}, sealed: Buffer.from(pem) })
const task = { command: ['serve'], certificates: [host] }

async function start() {
  const harness = await openHarness()
  await harness.submit(found, newestLevel)
  return { ...harness, open: (secret: string) => harness.store.view().secret(secret)?.sealed }
}

t.test('a spec resolves to secrets, and bad uses are refused', async (t) => {
  const resolve = (more: object) => resolveServiceSpec({ name: 'mail', task: { ...task, ...more } }).resolved.task.secrets
  t.strictSame(resolve({ certificates: ['*.Mail.test'] }), [{ id: 'certificate:default:*.mail.test', target: '_.mail.test.pem' }])
  for (const use of ['*', '../a', { host, target: '../a' }, { target: 'a' }, { host, uid: 1 }])
    t.throws(() => resolve({ certificates: [use] }), { message: /task\.certificates\[0\]/ }, JSON.stringify(use))
  t.throws(() => resolve({ secrets: ['mail.test.pem'] }), { message: /certificates\[0\].*target of its own/ })
})

t.test('a worker waits for the certificate, gets each renewal, and gets none with a foreign name', async (t) => {
  const { store, submit, open } = await start()
  const [feed, ref] = [new SecretFeed(), certificateRefId({ namespace: 'team', host })]
  let hosts = [host]
  const next = () => {
    const view: StoreView = Object.assign(Object.create(store.view()), { namespace: () => ({ hosts }) })
    const { drop, pieces } = feed.next(view, new Set([ref]), 10_000, open)
    return [drop.includes(ref), ...pieces.map(({ data }) => (data ? Buffer.from(data).toString() : 'refused'))]
  }
  t.strictSame([next(), next()], [[true], [false]])
  await submit(issue)
  t.strictSame([next(), next()], [[true, first], [false]])
  await submit(renew(newKey()))
  t.strictSame(next(), [true, 'refused'], 'a key without a certificate belongs to no host')
  const [own, wider] = [selfSigned(`DNS:${host}`), selfSigned(`DNS:${host},DNS:www.mail.test`)]
  await submit(renew(own))
  t.strictSame(next(), [true, own])
  feed.beginAnew()
  t.strictSame(next(), [true, own], 'a new session replaces what the worker has kept')
  await submit(renew(wider))
  t.strictSame(next(), [true, 'refused'])
  hosts = [host, '*.mail.test']
  t.strictSame(next(), [true, wider])
  hosts = []
  t.strictSame(next(), [true, 'refused'])
})

t.test('a task is outdated if it may have read an earlier value', async (t) => {
  for (const [observed, createdAtMs, observedAtMs, renewedAtMs, isOutdated] of [
    ['running', 1, 11, undefined, false],
    ['preparing', 1, 2, undefined, false],
    ['running', 1, 2, undefined, true],
    ['running', 19, 21, 20, true],
    ['running', 21, 22, 20, false],
    ['complete', 11, 12, 20, false],
  ] as const) {
    const secret = { createdAtMs: 10, ...(renewedAtMs && { renewedAtMs }) }
    t.equal(predates({ desired: 'running', observed, createdAtMs, observedAtMs }, secret), isOutdated)
  }
})

t.test('a renewal restarts a service once, but no job and no service in a rollout', async (t) => {
  const { store, clock, submit, open } = await start()
  await submit(issue)
  const specs: Record<string, Partial<ServiceSpec>> = { mail: {}, once: { mode: { job: {} } }, busy: {} }
  const idOf = (name: string) => `${name}00000000`
  for (const [name, spec] of Object.entries(specs))
    await submit(
      { op: 'service.create', id: idOf(name), spec: { name, task, ...spec } },
      { op: 'tasks.create', service: idOf(name), specVersion: 1, slotFrom: 1, slotTo: 1, desired: 'running' },
    )
  await submit({ op: 'service.update', id: idOf('busy'), spec: { name: 'busy', task: { ...task, command: ['new'] } } })
  const versionsAfter = async (ms: number) => {
    for (let step = 0; step < ms / 1_000; step++) {
      clock.advance(1_000)
      await setImmediate()
    }
    return Object.keys(specs).map((name) => store.view().service(idOf(name))?.specVersion)
  }
  t.strictSame(await versionsAfter(1_000), [1, 1, 2])
  await submit(renew(second))
  // As a new leader, the controller has only the store to go by.
  const loop = certificateRestarts({ store, clock, logger: silentLogger }, open)
  loop.start()
  t.teardown(() => loop.stop())
  t.strictSame(await versionsAfter(300_000), [1, 1, 2], 'the rollout of a service with a certificate comes first')
  clock.advance(hourMs)
  t.strictSame(await versionsAfter(300_000), [2, 1, 2], 'unless it is stuck')

  const titles = (certificates: object[]) =>
    Array.from(findMountProblems({ view: store.view(), certificates } as unknown as ProblemContext), ({ title }) => title).sort()
  t.match(
    titles([]),
    Object.keys(specs)
      .sort()
      .map((name) => `${name} cannot get the certificate for ${host}`),
  )
  t.strictSame(titles([{ host, source: 'acme' }]), ['busy still uses an old certificate', 'mail still uses an old certificate'])

  // Follow the remedy. The test takes the orchestrator's part in the restart.
  await submit({ op: 'service.restart', id: idOf('busy'), tasks: 'all' })
  const updates = [...store.view().tasksOfService(idOf('busy'))].map(
    ({ handle }) => ({ task: handle, state: 'shutdown', message: '' }) as const,
  )
  await submit(
    { op: 'tasks.observe', updates },
    { op: 'tasks.create', service: idOf('busy'), specVersion: 3, slotFrom: 1, slotTo: 1, desired: 'running' },
  )
  t.strictSame(titles([{ host, source: 'acme' }]), ['mail still uses an old certificate'])
})

t.test('services restart in turn, without their pre-deploy commands, and a migration is left alone', async (t) => {
  const { store, clock, submit, open } = await start()
  await submit(issue)
  const preDeploy = { command: ['migrate'] }
  const specs: Record<string, Partial<ServiceSpec>> = {
    init: { restart: { when: 'none' } },
    one1: { preDeploy, dependsOn: [{ service: 'init', condition: 'service_completed_successfully' }] },
    two2: { preDeploy },
  }
  const serviceOf = (name: string) => store.view().service(`${name}00000000`) as Service
  for (const [name, spec] of Object.entries(specs))
    await submit(
      { op: 'service.create', id: `${name}00000000`, spec: { name, task, ...spec } },
      { op: 'tasks.create', service: `${name}00000000`, specVersion: 1, slotFrom: 1, slotTo: 1, desired: 'running' },
    )
  await submit(renew(second))
  const loop = certificateRestarts({ store, clock, logger: silentLogger }, open)
  loop.start()
  t.teardown(() => loop.stop())
  const versionsSoon = async () => {
    for (let step = 0; step < 5; step++) {
      clock.advance(1_000)
      await setImmediate()
    }
    return Object.keys(specs).map((name) => serviceOf(name).specVersion)
  }
  t.strictSame(await versionsSoon(), [1, 2, 1])
  for (const name of ['one1', 'two2']) {
    t.strictSame(preDeployGate(store.view(), serviceOf(name)), { state: 'open' })
    const step = { specVersion: 2, phase: 'completed', done: 1, total: 1, failed: [], reason: '' } as const
    await submit({ op: 'rollout.step', id: serviceOf(name).id, step })
    t.strictSame(await versionsSoon(), [1, 2, 2])
  }
})
