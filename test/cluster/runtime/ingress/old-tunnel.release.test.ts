// Tests flow control in the tunnel through which one node's proxy reaches a task on another node. The receiver grants credit: the
// bytes that the sender may have in flight. Release 0.8.0 has a fixed window, and must accept the larger credit that this build
// (`this`) grants. `ReleaseYard` runs peers of either release, and `startHop` is a relay that adds latency between the two nodes.
import { randomBytes } from 'node:crypto'
import { connect as connectTcp } from 'node:net'
import t from 'tap'
import { startHop } from '../../../../bench/releases/two-hosts.js'
import { connect } from '../../../../lib/index.js'
import { lacksRelease } from '../../../support/earlier-releases.js'
import { freePort } from '../../../support/ports.js'
import { type Release, ReleaseYard } from '../../releases.js'
import { eventually } from '../../support.js'

const [skip, timeout] = [lacksRelease('0.8.0'), 300_000]
t.setTimeout(timeout)

const echo = `require('net').createServer({ allowHalfOpen: true }, (s) => s.on('error', () => {}).pipe(s)).listen(process.env.PORT, '127.0.0.1')`

t.test('large transfers pass between this proxy and one of 0.8.0, from either side', { skip, timeout }, async (t) => {
  const [yard, oldPort] = [new ReleaseYard('0.8.0'), await freePort()]
  t.teardown(() => yard.close())
  // The delay makes the windows grow on a slow machine too.
  using link = await startHop('link', oldPort, 40)
  const start = (release: Release, name: string, host: string, ...flags: string[]) =>
    yard.start(release, name, '--no-docker', '--publish-address', host, ...flags)
  const { manager = '', worker = '' } = (await start('this', 'new', '127.0.0.1', '--invite')).ready.invite ?? {}
  await start(
    '0.8.0',
    'old',
    '127.0.0.2',
    '--join',
    worker,
    '--listen',
    `127.0.0.1:${oldPort}`,
    '--advertise',
    `127.0.0.1:${link.port}`,
  )
  await using cluster = await connect(manager)
  const large = randomBytes(12 * 1024 * 1024)

  // The task runs on the node with this role, and the client connects to the other node, so all data crosses the tunnel.
  for (const [role, host] of Object.entries({ worker: '127.0.0.1', manager: '127.0.0.2' })) {
    const port = await freePort()
    const placement = { constraints: [`node.role==${role}`] }
    await cluster.services.create({
      name: role,
      task: { command: [process.execPath, '-e', echo] },
      ports: [{ published: port }],
      placement,
    })
    const send = (bytes: Buffer) => connectTcp({ host, port }).end(bytes)
    await eventually('the task responds', async () => (await send(Buffer.of(1)).toArray()).length > 0)
    const stalled = send(large)
    t.ok(large.equals(Buffer.concat(await send(large).toArray())), `to the ${role} and back, while another reader stalls`)
    t.ok(large.equals(Buffer.concat(await stalled.toArray())), 'the stalled reader loses nothing')
  }
})
