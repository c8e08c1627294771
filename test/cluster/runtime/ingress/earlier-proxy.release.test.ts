/**
 * Tests that a protected route stays protected while this build (`this`) replaces a proxy that an earlier release has left running.
 * 0.5.0 is the first release whose proxy outlives its peer. The node `door` only forwards requests to the task on `back`.
 */
import { createHash } from 'node:crypto'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { eventually } from '../../../support/cluster.js'
import { lacksRelease, lastRelease } from '../../../support/earlier-releases.js'
import { freePort } from '../../../support/ports.js'
import { get, webTask } from '../../../support/web.js'
import { type Release, ReleaseYard } from '../../releases.js'

const timeout = 120_000
t.setTimeout(3 * timeout)

for (const release of ['0.5.0', '0.9.0', lastRelease] as const) {
  const skip = process.platform === 'linux' ? lacksRelease(release) : 'proxies are kept only on Linux'
  t.test(`a kept proxy of ${release} is replaced, and lets no anonymous request through`, { skip, timeout }, async (t) => {
    const [yard, port] = [new ReleaseYard(release), await freePort()]
    t.teardown(() => yard.close())
    const start = (release: Release, name: string, ...flags: string[]) =>
      yard.start(release, name, '--no-docker', '--publish-address', '127.0.0.1', '--https-port', '0', ...flags)
    const startBack = (release: Release) => start(release, 'back', '--invite', '--http-port', '0')
    const back = await startBack(release)
    const { manager = '', worker = '' } = back.ready.invite ?? {}
    const startDoor = (release: Release) => start(release, 'door', '--join', worker, '--http-port', String(port), '--keep-tasks')
    const door = await startDoor(release)
    const cluster = await (await yard.library(release)).connect(manager)
    await cluster.secrets.create({ name: 'staff', data: `staff:{SHA}${createHash('sha1').update('hush').digest('base64')}` })
    const routes = [{ host: 'shop.test', basicAuth: { secret: 'staff' } }]
    await cluster.services.create({ name: 'web', task: webTask, routes, placement: { constraints: ['node.name==back'] } })
    await cluster.stop()
    const statusOf = (o: { auth?: string }) => get('127.0.0.1', `http://shop.test:${port}/`, o).then(({ status }) => status)
    const isServed = async () => (await statusOf({ auth: 'staff:hush' })) === 200
    await eventually('the route is served', isServed)
    const proxies = () => readdirSync(join(yard.peerDir('door'), 'proxy'))
    const kept = await eventually('the proxy is kept', async () => proxies()[0])

    let isUpgrading = true
    t.teardown(() => {
      isUpgrading = false
    })
    const anonymous = (async () => {
      const statuses = new Set<unknown>()
      while (isUpgrading) statuses.add(await statusOf({}).catch(String))
      return [...statuses]
    })()
    await door.end('SIGTERM')
    t.strictSame(proxies(), [kept])
    // This build cannot connect to the older releases, so `door` finds the proxy before it has a leader.
    const upgrading = startDoor('this')
    await eventually('the proxy is replaced', async () => proxies().some((each) => each !== kept))
    await back.end('SIGTERM')
    await startBack('this')
    const upgraded = await upgrading
    await eventually('the route is served again', isServed)
    await eventually('the earlier proxy has exited', async () => !proxies().includes(kept))
    isUpgrading = false
    t.strictSame(await anonymous, [401])
    t.notMatch(upgraded.stderr(), /could not take over|exited unexpectedly|does not start/)
  })
}
