/**
 * Tests the Kubernetes driver, which runs each task as a pod, on a real one-node Kubernetes (`enterKube`). `testDriver` is the
 * contract suite that every driver must pass. A unit is the driver's handle for one task.
 */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { silentLogger } from '../../../../../lib/base/logger.js'
import { testDriver } from '../../../../../lib/lab/testing/driver-suite.js'
import type { SuiteTest } from '../../../../../lib/lab/testing/suite-test.js'
import type { ExecOptions } from '../../../../../lib/model/tasks/task-io.js'
import type { Assigned, RuntimeDriver, Unit } from '../../../../../lib/runtime/drivers/driver.js'
import { kubernetesDriver } from '../../../../../lib/runtime/drivers/kubernetes/index.js'
import { assigned } from '../../../../cluster/runtime/drivers/task.js'
import { eventually } from '../../../../support/engine.js'
import { enterKube } from '../../../../support/kube.js'
import { busyboxImage as image } from '../../../../support/kube-images.js'

t.setTimeout(600_000)
const kube = await enterKube()
const ns = await kube.namespace('driver')
t.teardown(() => ns.remove())
await ns.apply(readFileSync('examples/kubernetes/driver/role.yaml', 'utf8'))
const accountDir = kube.lab.dir()
writeFileSync(`${accountDir}/token`, await ns.token('skein'))
writeFileSync(`${accountDir}/namespace`, ns.name)
copyFileSync(kube.caFile, `${accountDir}/ca.crt`)

const neverAborted = new AbortController().signal
const slow = { timeout: 240_000 }
const sh = (script: string): string[] => ['sh', '-c', script]
const sleep = sh('trap "exit 0" TERM; echo ready; sleep 1000 & wait')
const driverOf = (pod: string) =>
  kubernetesDriver({ cpus: 2, memoryBytes: 2 ** 30, server: kube.server, accountDir, pod, logBytesMax: 32 * 1024 })

/**
 * Creates a stand-in for a peer's pod, and returns the label selector of its tasks' pods. It names a scheduler that does not
 * exist, so it never runs.
 */
async function addOwner(name: string): Promise<string> {
  const spec = { schedulerName: 'none', containers: [{ name: 'peer', image }] }
  return `skein.peer=${(await ns.api('POST', 'pods', { metadata: { name }, spec })).metadata.uid}`
}

/** A driver for the peer that runs in `pod`, which owns the pods of its tasks. `dir` is the driver's state directory. */
function attached(t: Test, pod: string, dir?: string): RuntimeDriver {
  const driver = driverOf(pod)
  driver.attach?.({ node: pod, dir, logger: silentLogger, statusChanged() {} })
  t.teardown(() => driver.close?.())
  return driver
}

let tasks = 0
const taskOf = (spec: Partial<Assigned['spec']>, more: Partial<Assigned> = {}) =>
  assigned({ image, command: sleep, ...spec }, { id: `web.${++tasks}.1`, ...more })

async function started(driver: RuntimeDriver, task: Assigned, onDelay?: (reason: string) => void): Promise<Unit> {
  const unit = await driver.prepare(task, neverAborted)
  await unit.start(neverAborted, onDelay)
  return unit
}

async function textsOf(unit: Unit): Promise<string[]> {
  const texts: string[] = []
  for await (const { text } of unit.logs({})) texts.push(text)
  return texts
}

async function run(unit: Unit, command: string[], options: Partial<ExecOptions> = {}) {
  const seen = { stdout: '', stderr: '' }
  const onOutput = (stream: keyof typeof seen, data: Uint8Array) => (seen[stream] += Buffer.from(data).toString())
  const code = await unit.exec?.(command, { signal: neverAborted, onOutput, ...options })
  return { code, ...seen }
}

const podNameOf = async (unit: Unit): Promise<string> => (await run(unit, ['hostname'])).stdout.trim()

const checks = new Map<string, (t: Test) => Promise<void>>()
/** Only collects a test. All collected tests run concurrently further down. */
const test = (name: string, body: (t: Test) => Promise<void>) => void checks.set(name, body)
const [suiteSelector] = await Promise.all(['suite', 'peer'].map(addOwner))
/** Passed to the contract suite in place of tap, so that its tests are collected too. */
const sideBySide: SuiteTest = { test: async (name, body) => test(name, body), equal: t.equal.bind(t), ok: t.ok.bind(t) }
await testDriver(sideBySide, {
  name: 'kubernetes',
  make: () => driverOf('suite'),
  // The suite needs a task that `prepare` rejects. Only a kubelet can detect a missing command, so this uses a non-numeric user
  // instead.
  spec: (command) => ({ image, ...(command[0] === 'task.container.user' && { container: { user: 'nobody' } }) }),
  logBytesMax: 64 * 1024,
  mergesStreams: true,
  commands: {
    sleep,
    ignoreStop: sh('trap "" TERM; echo ready; sleep 1000'),
    exit: (code) => sh(`exit ${code}`),
    print: (lines) => sh(lines.map(({ stream, text }) => `echo '${text}' >&${stream === 'stdout' ? 1 : 2}`).join(';')),
    flood: (lines, lineBytes) => sh(`echo ready; yes ${'x'.repeat(lineBytes)} | head -n ${lines}`),
    printEnv: (name) => sh(`echo "$${name}"`),
    missing: ['task.container.user'],
  },
})

test('a pod gets its files and texts unchanged under any name, runs commands, and leaves nothing', async (t) => {
  const secret = Buffer.from('hush')
  const task = taskOf(
    {
      command: [...sh('trap "echo bye; exit 0" TERM; echo "$0 $PRICE"; sleep 1000 & wait'), '$$ $(PRICE)'],
      env: { PRICE: '$$5' },
      secrets: [{ id: 'a', target: 'Key_1' }],
      configs: [{ id: 'b', target: '/etc/app.conf' }],
      mounts: [{ type: 'tmpfs', target: '/scratch' }],
    },
    {
      serviceName: `1_Shop.${'x'.repeat(70)}`,
      secrets: new Map([['Key_1', secret]]),
      configs: new Map([['/etc/app.conf', Buffer.from('=on')]]),
    },
  )
  const unit = await started(attached(t, 'peer'), task)
  // The driver wipes the secret from memory once it has used it.
  t.same([...secret], [0, 0, 0, 0])
  const script = 'cat /run/secrets/Key_1 /etc/app.conf -; echo $A $PWD >&2; exit 7'
  const input = (async function* () {
    yield Buffer.from('!')
  })()
  t.same(await run(unit, sh(script), { input, env: { A: 'b' }, workingDir: '/scratch' }), {
    code: 7,
    stdout: 'hush=on!',
    stderr: 'b /scratch\n',
  })
  const size = sh('until [ "$(stty size 2>&1)" = "30 100" ]; do sleep 0.1; done; echo sized')
  t.match(await run(unit, size, { terminal: { rows: 30, columns: 100 } }), { code: 0, stdout: 'sized\r\n' })
  await t.rejects(run(unit, ['no-such-program']), /no-such-program/)
  const { cpuSeconds = 0, memoryBytes = 0 } = (await unit.usage?.()) ?? {}
  t.ok(cpuSeconds > 0 && memoryBytes > 0, 'it is measured without a metrics server')
  await unit.stop(60_000)
  t.same([await unit.wait(), await textsOf(unit)], [{ code: 0 }, ['$$ $(PRICE) $$5', 'bye']])
  await eventually('the Secret is gone', async () => (await ns.api('GET', 'secrets')).items.length === 0)
})

test('a pod that cannot start says why', async (t) => {
  const driver = attached(t, 'peer')
  const [reasons, stop] = [[] as string[], new AbortController()]
  const huge = await driver.prepare(taskOf({ reserve: { cpuNanos: 1e12, memoryBytes: 0 } }), neverAborted)
  const starting = t.rejects(huge.start(stop.signal, (reason) => reasons.push(reason)))
  await Promise.all([
    t.rejects(started(driver, taskOf({ image: '127.0.0.1:1/none:1' })), /(ErrImagePull|ImagePullBackOff): .*127.0.0.1:1\/none/),
    t.rejects(started(driver, taskOf({ command: ['no-such-program'] })), /StartError: .*no-such-program/),
    eventually('the scheduler has a reason', () => reasons.some((reason) => /^Unschedulable: .*Insufficient cpu/.test(reason))),
  ])
  await huge.stop(60_000)
  await starting
})

test('a pod that others delete has failed, whatever its exit code', async (t) => {
  const unit = await started(attached(t, 'peer'), taskOf({}))
  await ns.api('DELETE', `pods/${await podNameOf(unit)}`)
  t.same(await unit.wait(), { code: 137, why: 'its pod was deleted in Kubernetes' })
})

test("a restarted peer keeps its tasks' pods and deletes the others, and no pod outlives the peer's", async (t) => {
  const [owned, dir] = [await addOwner('restarted'), kube.lab.dir()]
  const [first, retained] = [attached(t, 'restarted', dir), taskOf({})]
  const [before] = await Promise.all([started(first, retained), started(first, taskOf({}))])
  await eventually('it has printed', async () => (await textsOf(before)).length > 0)
  await first.close?.()
  // `recover` gets the tasks that are still assigned after a restart, and returns a unit for each whose pod exists.
  const units = await attached(t, 'restarted', dir).recover?.([retained, taskOf({})])
  t.same([...(units?.keys() ?? [])], [retained.id])
  const unit = units?.get(retained.id) as Unit
  t.equal(unit.host, before.host)
  await eventually('the orphan is gone', async () => (await ns.pods(owned)).length === 1)
  await ns.api('DELETE', 'pods/restarted')
  t.match(await unit.wait(), { code: 137 })
  t.same(await textsOf(unit), ['ready'], 'no line is copied twice')
  await eventually('the pod is gone', async () => (await ns.pods(owned)).length === 0)
})

t.test('the contract, and the cases above', { timeout: 480_000 }, async (t) => {
  // A pod takes seconds to start and to end, so the checks run side by side.
  t.jobs = 8
  await Promise.all([...checks].map(([name, body]) => t.test(name, slow, body)))
  await eventually("the suite's pods are gone", async () => (await ns.pods(suiteSelector)).length === 0)
})

t.test('pods survive an API server outage, and starts and stops requested meanwhile complete afterwards', slow, async (t) => {
  const driver = attached(t, 'peer')
  const counting = sh('trap "exit 0" TERM; i=0; while :; do echo $((i++)); sleep 0.2; done')
  const [lasting, stopped] = await Promise.all([started(driver, taskOf({ command: counting })), started(driver, taskOf({}))])
  const meanwhile = await kube.withoutApiServer(async () => {
    t.match(await eventually('the node has trouble', () => driver.status?.().trouble), /API server at .* does not respond/)
    await t.rejects(async () => await driver.ping?.(neverAborted), /does not respond/)
    await t.rejects(run(lasting, ['true'], { isProbe: true }), { code: 'ERR_SKEIN_UNREACHABLE' })
    return [started(driver, taskOf({ command: ['true'] })).then((unit) => unit.wait()), stopped.stop(60_000)]
  })
  const linesBefore = (await textsOf(lasting)).length
  t.same(await Promise.all(meanwhile), [{ code: 0 }, undefined])
  t.equal(driver.status?.().trouble, undefined)
  await t.resolves(async () => await driver.ping?.(neverAborted))
  await eventually('the log goes on', async () => (await textsOf(lasting)).length > linesBefore)
  await lasting.stop(60_000)
  t.same(await lasting.wait(), { code: 0 })
  const texts = await textsOf(lasting)
  t.same(texts, [...texts.keys()].map(String), 'no line is lost or repeated')
})
