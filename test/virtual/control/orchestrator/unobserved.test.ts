/**
 * Tests rolling updates while a worker cannot observe its tasks because its container engine is unavailable. That time must count
 * neither towards the monitor period nor towards the progress deadline. A version is "unproven" until it has passed a monitor
 * period. The engine is a fake, and `pass(ms)` advances virtual time.
 */
import { once } from 'node:events'
import t from 'tap'
import { inlineDriver, type RuntimeDriver, type ServiceSpec } from '../../../../lib/index.js'
import type { ExecOptions } from '../../../../lib/model/tasks/task-io.js'
import { classifyExecError } from '../../../../lib/runtime/drivers/probe-failure.js'
import { clock, eventually, pass, startCluster, startPeer, type Teardown } from '../../support.js'

/**
 * How the engine fails: `away` refuses every request, `frozen` never responds, and `no-exec` fails only commands run inside
 * tasks.
 */
type Outage = 'away' | 'frozen' | 'no-exec'

const monitorMs = 5_000
const health = { command: ['check'], intervalMs: 1_000, retries: 2 }

/** A worker whose driver learns nothing about its tasks during an outage. The versions `fails-checks` and `exits` break when it begins. */
async function setUp(t: Teardown, managers = 1) {
  const cluster = await startCluster(t, { managers })
  const { services, tasks } = cluster.client
  const engine = { outage: undefined as Outage | undefined, back: Promise.resolve(), isBroken: false, isHealthy: true }
  const broken = Promise.withResolvers<void>()
  const runs = async ({ signal }: { signal: AbortSignal }) => void (await once(signal, 'abort'))
  const inline = inlineDriver({ functions: { good: runs, better: runs, 'fails-checks': runs, exits: runs } })
  const driver: RuntimeDriver = {
    ...inline,
    name: 'engine',
    abilities: ['exec'],
    async ping() {
      if (engine.outage === 'away') throw new Error('the engine is away')
      if (engine.outage === 'frozen') await engine.back
    },
    async prepare(task, signal) {
      const [unit, [command]] = [await inline.prepare(task, signal), task.spec.command]
      const own = unit.wait()
      const ended =
        command === 'exits' ? Promise.race([own, broken.promise.then(() => engine.back).then(() => ({ code: 1 }))]) : own
      const exec = async (_: unknown, options: ExecOptions) => {
        if (engine.outage !== undefined) throw classifyExecError(new Error('the engine runs no command'), 'engine', options)
        return Number(!engine.isHealthy || (command === 'fails-checks' && engine.isBroken))
      }
      return Object.assign(unit, { wait: () => ended, exec })
    },
  }
  await startPeer(t, { name: 'w', join: await cluster.client.invite('worker'), drivers: [driver] })
  const specOf = (command: string, more = {}): ServiceSpec => ({
    name: 'web',
    task: { driver: 'engine', command: [command], ...more },
    update: { monitorMs, order: 'selfFenceAfterMs' in more ? 'stop-first' : 'start-first', progressDeadlineMs: 10_000 },
  })
  // Waits until the replica's nth task is in this state.
  const reaches = (generation: number, state = 'running') =>
    eventually(`task ${generation} is ${state}`, async () =>
      (await tasks.list({ service: 'web' })).items.some((task) => task.generation === generation && task.observed === state),
    )
  /** Returns the function that ends the outage. */
  const begin = (outage: Outage) => {
    const back = Promise.withResolvers<void>()
    Object.assign(engine, { outage, back: back.promise, isBroken: true })
    broken.resolve()
    return () => {
      engine.outage = undefined
      back.resolve()
    }
  }
  /** Resolves with the error's code, or with `converged`. */
  const deploy = (spec: ServiceSpec) =>
    services
      .update('web', () => spec, { wait: true })
      .then(
        () => 'converged',
        ({ code }) => code,
      )
  return { ...cluster, services, engine, specOf, reaches, begin, deploy }
}

// Each row is: the outage, the new version's command, extra task settings, and the reason that the waiting rollout must show.
// `selfFenceAfterMs` makes a node stop the task when it has lost contact with the cluster for that long.
for (const [outage, command, more, reason] of [
  ['away', 'fails-checks', { health }, /the engine/],
  ['away', 'exits', { selfFenceAfterMs: 20_000 }, /the engine is away/],
  ['frozen', 'exits', {}, /the engine driver gets no response within 3 s/],
  ['no-exec', 'fails-checks', { health }, /its probes do not reach it: the engine runs no command/],
] as const)
  t.test(`a version that ${command} during an outage (${outage}) is rolled back after it`, async (t) => {
    const { services, specOf, reaches, begin, deploy } = await setUp(t)
    await services.create(specOf('good', more), { wait: true })
    const deployed = deploy(specOf(command, more))
    await reaches(2)
    // A frozen engine is not noticed before the monitor period ends.
    await pass(outage === 'frozen' ? monitorMs - 500 : 1_000)
    const end = begin(outage)
    await pass(30_000)
    const { rollout } = await services.get('web')
    t.match(rollout, { phase: 'updating', done: 0, reason: /^waits until web.1 on w can be observed again: / })
    t.match(rollout?.reason, reason)
    end()
    t.equal(await deployed, 'ERR_SKEIN_ROLLED_BACK')
    t.strictSame((await services.get('web')).spec.task.command, ['good'])
  })

t.test('a good version gets a whole monitor period after the outage, also under a new leader', async (t) => {
  const { client, managers, services, specOf, reaches, begin, deploy } = await setUp(t, 3)
  await services.create(specOf('good'), { wait: true })
  const deployed = deploy(specOf('better'))
  await reaches(2)
  const end = begin('away')
  // Wait for over a minute, because a new leader assumes that reports older than that were received.
  await pass(70_000)
  const { leader } = await client.clusterStatus()
  await managers.find(({ peer }) => peer.id === leader)?.stop()
  await pass(10_000)
  t.match((await services.get('web')).rollout, { phase: 'updating', done: 0 })
  end()
  const endedMs = clock.now()
  t.equal(await deployed, 'converged')
  t.ok(clock.now() - endedMs >= monitorMs)
})

t.test('the deadline for a start does not run during an outage', async (t) => {
  const { services, engine, specOf, reaches, begin, deploy } = await setUp(t)
  await services.create(specOf('good'), { wait: true })
  engine.isHealthy = false
  const deployed = deploy(specOf('better', { health: { ...health, startPeriodMs: 8_000 } }))
  await reaches(2, 'starting')
  const end = begin('away')
  await pass(30_000)
  engine.isHealthy = true
  end()
  t.equal(await deployed, 'converged')
})

t.test('a first deploy reports why it waits, and a version that is replaced during the outage stays unproven', async (t) => {
  const { services, specOf, reaches, begin, deploy } = await setUp(t)
  const created = services.create(specOf('good'), { wait: true, deadlineMs: 20_000 })
  await reaches(1)
  const end = begin('away')
  await t.rejects(created, {
    code: 'ERR_SKEIN_NOT_CONVERGED',
    message: /waits until web.1 on w can be observed again: the engine/,
  })
  const deployed = deploy(specOf('better'))
  await reaches(2)
  end()
  await deployed
  t.match(
    (await services.versions('web')).find(({ specVersion }) => specVersion === 1),
    { verdict: 'unproven' },
  )
})

t.test('a broken update returns to a first version that an outage left unproven', async (t) => {
  const { services, specOf, reaches, begin, deploy } = await setUp(t)
  await services.create(specOf('good'))
  await reaches(1)
  const end = begin('away')
  await pass(20_000)
  const deployed = deploy(specOf('exits'))
  await reaches(2)
  end()
  t.equal(await deployed, 'ERR_SKEIN_ROLLED_BACK')
  t.strictSame((await services.get('web')).spec.task.command, ['good'])
})

t.test('an outage delays neither other services nor a wait for tasks that have passed their monitor period', async (t) => {
  const { services, specOf, begin } = await setUp(t)
  await services.create(specOf('good'), { wait: true })
  await pass(monitorMs)
  begin('frozen')
  await pass(10_000)
  const other = await services.create({ name: 'other', task: { driver: 'inline', command: ['web'] } }, { wait: true })
  t.equal(other.running, 1)
  t.match(await services.wait([await services.get('web')]), [{ state: 'converged' }])
})
