/**
 * Tests the Kubernetes driver, which runs each task as a pod, against `FakeApi`, a fake API server on loopback. `api.born` is the
 * status that new pods get, `api.reject` makes a call fail, and `api.send` emits a watch event. A unit is the driver's handle for
 * one task.
 */
import { writeFileSync } from 'node:fs'
import * as fc from 'fast-check'
import t, { type Test } from 'tap'
import { silentLogger } from '../../../../../lib/base/logger.js'
import type { Assigned, Unit } from '../../../../../lib/runtime/drivers/driver.js'
import { type KubernetesDriverOptions, kubernetesDriver } from '../../../../../lib/runtime/drivers/kubernetes/index.js'
import { type LivePod, stateOf } from '../../../../../lib/runtime/drivers/kubernetes/live-pod.js'
import { bytesQuantity, cpuQuantity } from '../../../../../lib/runtime/drivers/kubernetes/pod-names.js'
import { explainDenial } from '../../../../../lib/runtime/drivers/kubernetes/rejections.js'
import { cgroupUsageOf, quantityOf } from '../../../../../lib/runtime/drivers/kubernetes/usage.js'
import { eventually } from '../../../../support/engine.js'
import { assigned } from '../task.js'
import { FakeApi, statusWith } from './fake-api.js'

t.jobs = 12
const neverAborted = new AbortController().signal
const capacity = { cpus: 1, memoryBytes: 2 ** 30 }
const forbidden = (verb: string, what: string) => `forbidden: User "skein" cannot ${verb} resource "${what}" in API group ""`

/**
 * `start` starts a task, and `reasons` collects why starts were delayed. `trouble` waits until the error in the driver's status
 * matches; without an error, it matches `none`.
 */
async function setUp(t: Test, options: Partial<KubernetesDriverOptions> = {}) {
  const [api, accountDir] = [new FakeApi(), t.testdir()]
  const driver = kubernetesDriver({ ...capacity, server: await api.listen(accountDir), accountDir, pod: 'peer', ...options })
  driver.attach?.({ node: 'one', dir: undefined, logger: silentLogger, statusChanged() {} })
  t.teardown(async () => {
    await driver.close?.()
    api.close()
  })
  const reasons: string[] = []
  let tasks = 0
  async function start(spec: Partial<Assigned['spec']> = {}): Promise<Unit> {
    const unit = await driver.prepare(assigned({ image: 'web:1', ...spec }, { id: `web.${++tasks}.1` }), neverAborted)
    await eventually('the watch works or fails', () => api.watches.size > 0 || driver.status?.().trouble)
    await unit.start(neverAborted, (reason) => reasons.push(reason))
    return unit
  }
  const trouble = (form: RegExp) => eventually(`the node reports ${form}`, () => form.test(driver.status?.().trouble ?? 'none'))
  return { api, accountDir, driver, reasons, start, trouble }
}

t.test('an invalid option is rejected with an error that names it', async (t) => {
  const server = 'https://127.0.0.1:1'
  for (const [option, got] of Object.entries({ cpus: undefined, memoryBytes: 0, server: 'http://x', pod: 'a/b', cpu: 1 }))
    t.throws(() => kubernetesDriver({ ...capacity, server, [option]: got }), {
      code: 'ERR_SKEIN_INVALID_OPTION',
      detail: { option },
    })
})

t.test('a privileged pod needs the consent of the operator', async (t) => {
  const privileged = { container: { privileged: true } }
  await t.rejects((await setUp(t)).start(privileged), /--allow-privileged/)
  await t.resolves((await setUp(t, { allowPrivileged: true })).start(privileged))
})

t.test("a finished task's log is read before its pod is deleted", async (t) => {
  const { api, start } = await setUp(t)
  api.born = statusWith({ terminated: { exitCode: 0 } })
  api.overrides.set('GET pods/log', (response) =>
    api.count('GET pods/log') < 3 ? response.writeHead(503).end() : response.end(`2030-01-01T00:00:00Z ${api.pods.size} pod\n`),
  )
  const unit = await start()
  await unit.wait()
  const texts: string[] = []
  for await (const { text } of unit.logs({})) texts.push(text)
  t.same([texts, api.pods.size], [['1 pod'], 0])
})

t.test('a missing permission to watch is reported on the node until it is granted', async (t) => {
  const { api, driver, trouble } = await setUp(t)
  api.reject('WATCH pods', 403, forbidden('watch', 'pods'))
  await driver.recover?.([])
  await trouble(/403: .*cannot watch resource "pods".*add this right to the Role/)
  api.overrides.clear()
  t.ok(await trouble(/^none$/))
})

t.test('a peer reports that its own pod or its service account is missing', async (t) => {
  for (const [options, form] of [
    [{ pod: 'other' }, /"other" not found; give the driver the name/],
    [{ accountDir: `${t.testdirName}/none` }, /has no account; set automountServiceAccountToken/],
  ] as const) {
    const { driver, trouble } = await setUp(t, options)
    await driver.recover?.([])
    t.ok(await trouble(form))
  }
})

t.test('an expired token is reported, and its successor is read from the file', async (t) => {
  const { api, accountDir, reasons, start } = await setUp(t)
  await start()
  api.token = 'second'
  const starting = start()
  t.match(await eventually('the task has a reason', () => reasons[0]), /401: the token .* has expired/)
  writeFileSync(`${accountDir}/token`, 'second\n')
  t.equal((await starting).host, '10.0.0.2')
})

t.test('a refused pod or Secret fails the task with the reason, and leaves nothing', async (t) => {
  const { api, start } = await setUp(t)
  for (const [status, reason] of [
    [403, 'exceeded quota: small, requested: pods=1'],
    [400, 'admission webhook "images" denied the request'],
    [422, 'spec.containers[0].image: Invalid value'],
  ] as const) {
    api.reject('POST pods', status, reason, 1)
    await t.rejects(start(), { message: `Kubernetes returned ${status}: ${reason}` })
  }
  api.born = {}
  api.reject('POST secrets', 403, forbidden('create', 'secrets'))
  await t.rejects(start({ secrets: [{ id: 'a', target: 'key' }] }), /cannot create resource "secrets"/)
  t.same([api.count('POST pods'), api.pods.size], [4, 0])
})

t.test('a denial names the task setting that fixes it', async (t) => {
  const denial = (reason: string) => explainDenial(`pods "web-1" is forbidden: ${reason}`)
  const low = 'minimum memory usage per Container is 8Mi, but request is 0'
  t.equal(denial(low), `${low}; give the task a reservation`)
  const root = 'violates PodSecurity "restricted:latest": runAsNonRoot != true'
  t.match(denial(`${root} (pod or container "web" must set securityContext.runAsNonRoot=true)`), `${root}; set a numeric user`)
  t.equal(denial('exceeded quota: small (pods)'), 'exceeded quota: small (pods)')
})

t.test('a 429, a quota conflict and a lost response each create exactly one pod', async (t) => {
  const { api, reasons, start } = await setUp(t)
  let requestedAtMs = 0
  api.overrides.set('POST pods', (response) => {
    api.overrides.clear()
    requestedAtMs = performance.now()
    return response.writeHead(429, { 'retry-after': '1' }).end('Too many requests\n')
  })
  await start()
  t.ok(performance.now() - requestedAtMs >= 1_000, 'Retry-After is obeyed')
  t.same(reasons, ['Kubernetes returned 429: Too many requests'])
  api.reject('POST pods', 409, 'Operation cannot be fulfilled on resourcequotas "small"', 1)
  await start()
  api.overrides.set('POST pods', (response) => {
    api.overrides.clear()
    response.destroy()
    return false // the pod is created all the same
  })
  const unit = await start()
  await eventually('the pod is looked up', () => api.count('GET pods') === 2)
  t.same([api.pods.size, api.count('DELETE pods'), unit.host], [3, 0, '10.0.0.2'])
})

t.test('a denial by a server that has just started is retried', async (t) => {
  const { api, reasons, start } = await setUp(t)
  api.overrides.set('POST pods', (response) => {
    api.reject('POST pods', 403, forbidden('create', 'pods'), 1)
    return response.destroy()
  })
  await start()
  t.match(reasons, [/does not respond/, /403, just after an outage/])
})

t.test('one watch serves all pods, and a new list finds what the watch has missed', async (t) => {
  const { api, driver, start } = await setUp(t)
  await driver.recover?.([])
  const [removed, exited] = [await start(), await start()]
  t.equal(api.count('WATCH pods'), 1)
  const [first, second] = [...api.pods.values()] as [LivePod, LivePod]
  // Change the pods without watch events, then expire the watch with 410 Gone.
  api.pods.delete(first.metadata.name)
  api.pods.set(second.metadata.name, { ...second, status: statusWith({ terminated: { exitCode: 3 } }) })
  api.pods.set('orphan', { metadata: { ...first.metadata, name: 'orphan' } })
  api.send('ERROR', { code: 410 })
  t.same([await removed.wait(), await exited.wait()], [{ code: 137, why: 'its pod was deleted in Kubernetes' }, { code: 3 }])
  await eventually('no pod is left', () => api.pods.size === 0)
  t.equal(api.count('LIST pods'), 2)
})

t.test('a stop does not complete while deleting the pod is forbidden', async (t) => {
  const { api, start, trouble } = await setUp(t)
  const unit = await start()
  api.reject('DELETE pods', 403, forbidden('delete', 'pods'))
  const stopping = unit.stop(0).then(() => api.pods.size)
  await trouble(/cannot delete resource/)
  api.overrides.clear()
  t.equal(await stopping, 0)
  await trouble(/^none$/)
})

t.test("a pod that waits gives its event as the reason, and fails at the driver's deadline", async (t) => {
  const { api, start } = await setUp(t, { startTimeoutMs: 50 })
  api.born = { conditions: [{ type: 'PodScheduled', status: 'False', reason: 'Unschedulable', message: 'no room' }] }
  await t.rejects(start(), /^its pod did not start within 0.05 s/)
  const patient = await setUp(t)
  patient.api.born = statusWith({ waiting: { reason: 'ContainerCreating' } })
  patient.api.overrides.set('LIST events', (response) => response.end('{"items":[{"reason":"FailedMount","message":"gone"}]}'))
  void patient.start()
  t.equal(await eventually('the task has a reason', () => patient.reasons[0]), 'FailedMount: gone')
})

t.test('a log that is read again has each line once, and a refusal is shown in it', async (t) => {
  const { api, start } = await setUp(t)
  const line = (nanos: number, text: string) => `2030-01-01T01:00:00.00000000${nanos}+01:00 ${text}\n`
  const long = 'x'.repeat(40_000)
  const responses = [`${line(2, 'a')}${line(1, long)}2030-01`, `${line(2, 'a')}${line(1, long)}${line(3, '')}${line(4, 'end')}`]
  api.overrides.set('GET pods/log', (response) =>
    responses.length > 0 ? response.end(responses.shift()) : response.writeHead(403).end(forbidden('get', 'pods/log')),
  )
  let text = ''
  for await (const each of (await start()).logs({ follow: true })) {
    if (each.stream === 'stderr') {
      t.match(each.text, /^\[skein: the log cannot be read: .*pods\/log/)
      break
    }
    text += each.text + (each.continues ? '' : `@${each.at.toISOString()}\n`)
  }
  t.equal(text, ['a', long, '', 'end', ''].join('@2030-01-01T00:00:00.000Z\n'))
})

t.test('a probe that does not reach its pod has no result', async (t) => {
  const { api, start } = await setUp(t)
  const unit = await start()
  let delay: string | undefined
  const probe = async (signal = neverAborted) =>
    unit.exec?.(['true'], { signal, isProbe: true, onDelay: (reason) => (delay = reason) })
  for (const status of [400, 403, 429, 500]) {
    api.reject('GET pods/exec', status, 'the reason')
    await t.rejects(probe(), { code: 'ERR_SKEIN_UNREACHABLE', message: /the reason/ })
  }
  const timeout = new AbortController()
  api.overrides.set('GET pods/exec', () => timeout.abort() ?? true)
  await t.rejects(probe(timeout.signal))
  t.match(delay, /kubelet of .* does not respond/)
})

t.test('without permission for disruption budgets, pods still run, and the node warns while a service needs one', async (t) => {
  const { api, driver, start } = await setUp(t)
  for (const verb of ['PATCH', 'LIST'])
    api.reject(`${verb} poddisruptionbudgets`, 403, forbidden('patch', 'poddisruptionbudgets'))
  // Asks for a PodDisruptionBudget that keeps one pod of `web` running.
  driver.setBudgets?.(new Map([['web', 1]]))
  await start()
  t.match(await eventually('the node warns', () => driver.status?.().warning), /minRunning: .* on poddisruptionbudgets/)
  t.equal(driver.status?.().trouble, undefined)
  driver.setBudgets?.(new Map())
  await eventually('the warning ends', () => driver.status?.().warning === undefined)
})

t.test("a drain's eviction is not the task's failure, but the kubelet's may be", async (t) => {
  const { api, start } = await setUp(t)
  for (const reason of ['EvictionByEvictionAPI', 'TerminationByKubelet']) {
    const unit = await start()
    const conditions = [{ type: 'DisruptionTarget', status: 'True', reason }]
    api.send('MODIFIED', {
      ...[...api.pods.values()].at(-1),
      status: statusWith({ terminated: { exitCode: 0 } }, { conditions }),
    })
    // The prefix `evicted: ` marks an end that is not counted as the task's failure.
    t.equal((await unit.wait()).why?.startsWith('evicted: '), reason !== 'TerminationByKubelet')
  }
})

t.test('one call of the metrics API measures all pods', async (t) => {
  const { api, start } = await setUp(t)
  const units = [await start(), await start()]
  const containers = [{ name: 'web', usage: { cpu: '250000000n', memory: '2048Ki' } }]
  const items = [...api.pods.values()].map(({ metadata }) => ({ metadata, containers }))
  api.overrides.set('LIST metrics', (response) => response.end(JSON.stringify({ items })))
  for (const usage of await Promise.all(units.map(async (unit) => unit.usage?.())))
    t.same([usage?.memoryBytes, (usage?.cpuSeconds ?? 0) > 0], [2 ** 21, true])
  t.same([api.count('LIST metrics'), api.count('GET pods/exec')], [1, 0])
})

t.test('quantities and both versions of cgroups are read', async (t) => {
  const isRead = (n: number) =>
    quantityOf(bytesQuantity(n * 512)) === n * 512 && Math.abs(quantityOf(cpuQuantity(n * 1e6)) - n / 1e3) < 1e-6
  await fc.assert(fc.property(fc.nat(), isRead), { seed: 1 })
  const isSane = (text: string) => Object.values(cgroupUsageOf(text)).every((metric) => metric >= 0)
  await fc.assert(
    fc.property(fc.string({ unit: fc.constantFrom('memory.current:', 'inactive_file ', '7', '-', '\n') }), isSane),
    {
      seed: 1,
    },
  )
  for (const text of [
    'cpu.stat:usage_usec 1500000\nmemory.current:900\nmemory.stat:inactive_file 200\n',
    'cpuacct.usage:1500000000\nmemory.usage_in_bytes:900\nmemory.stat:inactive_file 1\nmemory.stat:total_inactive_file 200\n',
  ])
    t.strictSame(cgroupUsageOf(text), { cpuSeconds: 1.5, memoryBytes: 700 })
})

t.test("a pod's status determines the state and exit code of its task", async (t) => {
  const drained = { conditions: [{ type: 'DisruptionTarget', status: 'True', reason: 'EvictionByEvictionAPI' }] }
  const ended = (code: number, why: string) => ({ is: 'ended', end: { code, why } })
  for (const [status, state] of [
    [statusWith({ terminated: { exitCode: 137, reason: 'OOMKilled' } }), ended(137, 'ran out of memory and was killed')],
    [statusWith({ terminated: { exitCode: 0 } }, drained), ended(137, 'Kubernetes terminated its pod: EvictionByEvictionAPI')],
    [{ phase: 'Failed', reason: 'OutOfcpu', message: 'full' }, ended(137, 'Kubernetes terminated its pod: OutOfcpu: full')],
    [statusWith({ waiting: { reason: 'InvalidImageName' } }), { is: 'refused', why: 'InvalidImageName' }],
    [statusWith({ waiting: { reason: 'ErrImagePull', message: 'pull QPS exceeded' } }), { is: 'waiting' }],
    [{ containerStatuses: [{ name: 'sidecar', state: { terminated: { exitCode: 1 } } }] }, { is: 'waiting' }],
  ] as const)
    t.hasStrict(stateOf({ metadata: { name: 'web', uid: '', resourceVersion: '' }, status }, 'web'), state)
})

t.test('a ping fails while the API server hangs, and while the watch cannot see the pods', async (t) => {
  const { api, driver, start, trouble } = await setUp(t)
  const ping = async (signal = neverAborted) => await driver.ping?.(signal)
  await start()
  await t.resolves(ping())
  const overdue = new AbortController()
  api.overrides.set('GET pods', () => {
    overdue.abort()
    return true
  })
  await t.rejects(ping(overdue.signal), /does not respond/)
  api.overrides.clear()
  api.reject('LIST pods', 503, 'etcd is away')
  for (const watch of api.watches) watch.destroy()
  await trouble(/etcd is away/)
  await t.rejects(ping(), /etcd is away/)
  api.overrides.clear()
  await trouble(/none/)
  await t.resolves(ping())
})

t.test('a second peer is refused until the first has closed the driver', async (t) => {
  const { driver } = await setUp(t)
  const attach = () => driver.attach?.({ node: 'two', dir: undefined, logger: silentLogger, statusChanged() {} })
  t.throws(attach, { code: 'ERR_SKEIN_INVALID_OPTION', message: /another peer uses this kubernetes driver/ })
  await driver.close?.()
  t.doesNotThrow(attach)
})
