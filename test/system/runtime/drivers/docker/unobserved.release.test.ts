/**
 * Tests that a rollout does not count a task as healthy while it cannot be observed. The new version breaks while its real Docker
 * engine is down or frozen for longer than the monitor period. Creating the file `break` triggers the failure.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { dockerDriver, type ServiceSpec } from '../../../../../lib/index.js'
import { startPeer } from '../../../../support/cluster.js'
import { enterLab, eventually } from '../../../../support/engine.js'

const lab = await enterLab()
t.setTimeout(900_000)
const engine = await lab.startEngine({ flags: ['--live-restore'] })
await engine.importBusybox()
const peer = await startPeer(t, { dir: lab.dir(), drivers: [dockerDriver({ socket: engine.socket })] })
const triggerDir = lab.dir()
const monitorMs = 10_000
const outageMs = 30_000

const signalEngine = (signal: NodeJS.Signals) => void process.kill(Number(readFileSync(join(engine.dir, 'pid'), 'utf8')), signal)
const restart = { begin: () => engine.kill(), end: () => engine.start() }
const freeze = { begin: () => signalEngine('SIGSTOP'), end: () => signalEngine('SIGCONT') }
const health = { command: ['test', '!', '-e', '/broken'], intervalMs: 1_000, retries: 2 }

// Each row is: the service name, the engine's outage, the script by which the new version fails, and extra task settings.
// `selfFenceAfterMs` makes a node stop the task when it has lost contact with the cluster for that long.
for (const [name, outage, fault, more] of [
  ['live-restore', restart, 'touch /broken; sleep 999', { health }],
  ['self-fencing', restart, 'exit 1', { selfFenceAfterMs: 20_000 }],
  ['frozen', freeze, 'exit 1', {}],
] as const)
  await t.test(`${name}: the rollout waits for the engine, and then rolls back`, { timeout: 280_000 }, async (t) => {
    const mounts = [{ type: 'bind', source: triggerDir, target: '/signs', readOnly: true }] as const
    const specOf = (script: string): ServiceSpec => ({
      name,
      task: { image: 'busybox', command: ['sh', '-c', script], mounts, stopGraceMs: 1_000, ...more },
      update: { monitorMs, order: name === 'self-fencing' ? 'stop-first' : 'start-first' },
    })
    rmSync(join(triggerDir, 'break'), { force: true })
    await peer.services.create(specOf('sleep 999'), { wait: true })
    const broken = specOf(`until [ -e /signs/break ]; do sleep .2; done; ${fault}`)
    const deployed = peer.services.update(name, () => broken, { wait: true }).catch((error: unknown) => error)
    await eventually('the new version runs', async () =>
      (await peer.tasks.list({ service: name })).items.some(
        ({ specVersion, observed }) => specVersion === 2 && observed === 'running',
      ),
    )
    await outage.begin()
    try {
      writeFileSync(join(triggerDir, 'break'), '')
      // The length of the outage is the input of this test.
      await new Promise((resolve) => setTimeout(resolve, outageMs))
      t.match((await peer.services.get(name)).rollout, { phase: 'updating', done: 0, reason: /can be observed again/ })
    } finally {
      await outage.end()
    }
    t.match(await deployed, { code: 'ERR_SKEIN_ROLLED_BACK' })
    t.strictSame((await peer.services.get(name)).spec.task.command, ['sh', '-c', 'sleep 999'])
    await peer.services.remove(name, { wait: true })
  })
