import t from 'tap'
import { invite, manager, skein, worker } from './dashboard-site.js'

t.test('the server needs a session to read, and an operator’s session to write', async (t) => {
  const { address, link } = manager.dashboard!
  const post = (path: string, secret: string, body = '') =>
    fetch(`http://${address}/api/${path}`, { method: 'POST', headers: { authorization: `Bearer ${secret}` }, body })
  const signIn = async (url: string) => ((await (await post('session', url.split('=')[1]!)).json()) as { token: string }).token
  t.match(address, /^127\.0\.0\.1:/)
  t.match((await fetch(link())).headers.get('content-security-policy'), /^default-src 'none'; script-src 'sha256-/)
  for (const path of ['state', 'logs/web']) t.equal((await fetch(`http://${address}/api/${path}`)).status, 401)
  t.equal((await post('action', await signIn(link()), '{"verb":"restart","target":"web"}')).status, 403)
  const operator = await signIn(link({ operate: true }))
  for (const body of [
    '{',
    '{"verb":"remove","target":"web"}',
    '{"verb":"scale","target":"web","replicas":-1}',
    ' '.repeat(2_000),
  ])
    t.equal((await post('action', operator, body)).status, 400)
  t.throws(() => worker.dashboard?.link({ operate: true }), { code: 'ERR_SKEIN_FORBIDDEN' })
})

t.test('the command only reads with a worker’s key, or with --read-only', async (t) => {
  for (const command of [
    skein('dashboard', '--connect', invite.worker),
    skein('dashboard', '--connect', invite.manager, '--read-only'),
  ]) {
    t.equal((await command.next()).access, 'read')
    t.equal(await command.end('SIGTERM'), 0)
  }
})
