/**
 * Tests how task failures are explained: by `tasks.why`, and by a CLI command that waits for a service. `run` executes the CLI in
 * this process, and `pass(ms)` advances virtual time.
 */
import t from 'tap'
import { inlineDriver } from '../../../../lib/index.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { clock, connect, eventually, pass, startCluster, startPeer } from '../../support.js'

t.test('given a service name, tasks.why explains the first replica that has a problem', async (t) => {
  const { client } = await startCluster(t, { managers: 1 })
  const spec = { name: 'web', task: { driver: 'inline', command: ['web'] }, placement: { maxPerNode: 1 } }
  await client.services.create(spec, { wait: true })
  t.match(await client.tasks.why('web'), { task: { name: 'web.1', observed: 'running' } })
  await client.services.scale('web', 2)
  await eventually('the second replica is explained', async () => (await client.tasks.why('web')).task.name === 'web.2')
  await client.services.create({ ...spec, name: 'idle', mode: { replicas: 0 } })
  await t.rejects(client.tasks.why('idle'), { code: 'ERR_SKEIN_NOT_FOUND', message: /idle has no task/ })
})

t.test('a command that waits for a crashing task prints the failure once', async (t) => {
  const crash = async () => {
    await pass(200)
    throw new Error('no such module')
  }
  const peer = await startPeer(t, { listen: '127.0.0.1:0', drivers: [inlineDriver({ functions: { crash } })] })
  const deps = fakeDeps({ env: { SKEIN_CONNECT: await peer.invite('manager') }, clock, connect })
  const ended = run(deps, 'service create --name app --driver inline --timeout 20s -- crash')
  await pass(15_000)
  t.match(deps.err().match(/^app\.1 failed.*/gm), { length: 1, 0: /no such module/ })
  // The exit code for a timeout.
  t.equal(await ended, 124)
})
