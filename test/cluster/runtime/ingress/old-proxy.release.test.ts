// Tests that a proxy of release 0.6.0 enforces the access rules of a pending path: one whose own service is not ready yet, so
// that a wider route still serves it. `ReleaseYard` runs peers of that release, or of this build (`this`). `seen.task` is the
// task that served a request.
import { createHash } from 'node:crypto'
import t from 'tap'
import { connect, type Route } from '../../../../lib/index.js'
import { lacksRelease } from '../../../support/earlier-releases.js'
import { freePort } from '../../../support/ports.js'
import { get, webTask } from '../../../support/web.js'
import { type Release, ReleaseYard } from '../../releases.js'
import { eventually } from '../../support.js'

const [skip, timeout] = [lacksRelease('0.6.0'), 300_000]
t.setTimeout(timeout)

t.test('a 0.6.0 proxy never serves a pending path without authentication', { skip, timeout }, async (t) => {
  const [yard, port] = [new ReleaseYard('0.6.0'), await freePort()]
  t.teardown(() => yard.close())
  const start = (release: Release, name: string, ...flags: string[]) =>
    yard.start(release, name, '--no-docker', '--publish-address', '127.0.0.1', '--https-port', '0', ...flags)
  const { manager = '', worker = '' } = (await start('this', 'manager', '--invite', '--http-port', '0')).ready.invite ?? {}
  await start('0.6.0', 'old', '--join', worker, '--http-port', String(port))
  await using cluster = await connect(manager)
  const hash = createHash('sha1').update('hush').digest('base64')
  for (const name of ['staff', 'member']) await cluster.secrets.create({ name, data: `${name}:{SHA}${hash}` })
  const create = (name: string, replicas: number, routes: Route[]) =>
    cluster.services.create({ name, task: webTask, mode: { replicas }, routes, update: { monitorMs: 200 } }, { wait: true })
  const request = (host: string, path: string, user?: string) =>
    get('127.0.0.1', `http://${host}:${port}${path}`, user ? { auth: `${user}:hush` } : {})

  await create('web', 1, [{ host: 'shop.test' }, { host: 'club.test', basicAuth: { secret: 'member' } }])
  const web = await eventually('web responds', async () => (await request('shop.test', '/')).seen.task)
  await create(
    'office',
    0,
    ['shop.test', 'club.test'].map((host) => ({ host, path: '/admin', basicAuth: { secret: 'staff' } })),
  )
  await eventually(
    'the proxy requires authentication for /admin',
    async () => (await request('shop.test', '/admin')).status === 401,
  )
  for (const path of ['/admin', '/admin/users', '/ADMIN', '/admin;x']) {
    t.equal((await request('shop.test', path)).status, 401, path)
    t.equal((await request('shop.test', path, 'staff')).seen.task, web, 'web still serves it')
    // Both the wider route's and the pending path's basic auth apply here. A request cannot satisfy both, so the proxy fails
    // closed.
    t.equal(
      (await request('club.test', path, 'member')).status,
      503,
      'a path with two conflicting basic auth rules is not served',
    )
  }
  t.equal((await request('club.test', '/', 'member')).status, 200)
  const { broken } = await cluster.why(`http://club.test:${port}/admin`, { address: '127.0.0.1' })
  t.match(broken, { step: 'route', text: /office takes .* 503/ })

  await cluster.services.scale('office', 1)
  const statuses = new Set<string>()
  await eventually('office has the path', async () => {
    const [anonymous, staff] = [await request('shop.test', '/admin'), await request('shop.test', '/admin', 'staff')]
    statuses.add(`${anonymous.status} ${staff.status}`)
    return staff.seen.task !== web
  })
  t.same([...statuses], ['401 200'])
  t.equal((await request('club.test', '/admin', 'staff')).status, 200)
})
