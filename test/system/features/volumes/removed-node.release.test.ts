/**
 * Tests that a node which was removed while it was offline stops its containers when it returns, even with --keep-tasks.
 * `upInLab` runs `skein up` on a simulated host in a sandbox (the lab).
 */
import t from 'tap'
import { connect } from '../../../../lib/index.js'
import { enterLab, eventually } from '../../../support/engine.js'
import { containersOf } from '../../../support/engine-cli.js'
import { upInLab } from '../../../support/lab-peer.js'

const lab = await enterLab()
t.setTimeout(600_000)

for (const absence of ['paused', 'stopped'] as const)
  for (const role of ['worker', 'manager'] as const)
    t.test(`a ${role} that was ${absence} during its removal leaves no container`, { timeout: 300_000 }, async (t) => {
      const engine = await lab.addMachine().startEngine()
      await engine.importBusybox()
      const hostWithoutDocker = () => ({ machine: lab.addMachine(), dir: lab.dir(), socket: `${engine.dir}/no-engine` })
      const first = await upInLab(hostWithoutDocker(), 'm1')
      const second = await upInLab(hostWithoutDocker(), 'm2', ['--join', first.invite?.manager ?? ''])
      // --keep-tasks normally leaves a peer's containers running when it exits.
      const start = () => upInLab(engine, 'gone', ['--keep-tasks', '--join', first.invite?.[role] ?? ''])
      const gone = await start()
      t.teardown(() => Promise.all([first, second, gone].map((peer) => peer.end('SIGKILL'))))
      await using cluster = await connect(first.invite?.manager ?? '')
      const task = { image: 'busybox', command: ['sleep', '9999'], stopGraceMs: 0 }
      await cluster.services.create({ name: 'mailer', task, update: { monitorMs: 0 } }, { wait: true })

      if (absence === 'stopped') await gone.end('SIGTERM')
      else process.kill(gone.pid, 'SIGSTOP')
      await cluster.nodes.remove('gone', { force: true })
      const running = () => containersOf(engine, 'mailer')
      t.equal((await running()).length, 1)
      if (absence === 'stopped') await t.rejects(start(), /was removed/)
      else process.kill(gone.pid, 'SIGCONT')
      t.ok(await eventually('its container has stopped', async () => (await running()).length === 0))
    })
