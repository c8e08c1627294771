/** Tests a peer's monitoring server: Prometheus metrics, and the /livez, /readyz and /servingz probes. */
import { connect } from 'node:net'
import t from 'tap'
import { createPeer, type Peer } from '../../../../lib/index.js'
import { eventually } from '../../../support/engine.js'
import { freePort } from '../../../support/ports.js'
import { sendRaw } from '../../../support/web.js'

const monitoring = { listen: '127.0.0.1:0' }
const first = await createPeer({ monitoring })
const second = await createPeer({ monitoring, join: await first.invite('manager') })
const worker = await createPeer({ monitoring, join: await first.invite('worker') })
const peers = [first, second, worker]
t.teardown(() => Promise.all(peers.map((peer) => peer.stop())))

const get = (peer: Peer, path: string) => fetch(`http://${peer.monitoring?.address}${path}`)
const scrape = () => Promise.all(peers.map(async (peer) => (await get(peer, '/metrics')).text()))

t.test('every peer reports its own metrics, and only the leader those of the cluster', async (t) => {
  await first.services.create({ name: 'web', task: { command: ['true'] }, placement: { constraints: ['node.labels.a == b'] } })
  const all = (await scrape()).join('')
  t.equal(all.match(/^skein_members \d/gm)?.length, 3)
  t.equal(all.match(/^skein_service_desired_tasks\{service="web"\} 1$/gm)?.length, 1)
  t.match(all, /^skein_raft_commit_seconds_count [1-9]/m)
  t.match(all, /^skein_raft_peer_match_index\{raft_id="\d+"\} \d/m)
})

t.test('bad settings and unknown paths are refused', async (t) => {
  await t.rejects(createPeer({ monitoring: { listen: first.monitoring!.address } }), { code: 'ERR_SKEIN_PORT_IN_USE' })
  await t.rejects(createPeer({ monitoring: { listen: '127.0.0.1:99999' } }), { code: 'ERR_SKEIN_INVALID_OPTION' })
  await t.rejects(createPeer({ dashboard: { port: 1 } as never }), { message: /^dashboard\.port: expected \{ listen/ })
  t.equal((await get(first, '/')).status, 404)
})

t.test('excess idle connections are closed, so that a probe still succeeds', async (t) => {
  const [host, port] = String(worker.monitoring?.address).split(':')
  const idle = Array.from({ length: 300 }, () =>
    connect(Number(port), host)
      .on('error', () => undefined)
      .resume(),
  )
  t.teardown(() => idle.map((socket) => socket.destroy()))
  await eventually('the surplus is closed', () => idle.filter(({ closed }) => closed).length >= 300 - 256)
  t.match(await sendRaw(host as string, Number(port), 'GET /livez HTTP/1.0\r\n\r\n'), 'HTTP/1.1 200')
})

t.test('a starting peer is live but not ready, and a stopped peer closes the port', async (t) => {
  const listen = `127.0.0.1:${await freePort()}`
  const [requested, response] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()]
  const join = (): Promise<string> => {
    requested.resolve()
    return response.promise
  }
  const starting = createPeer({ monitoring: { listen }, join })
  await requested.promise
  for (const path of ['livez', 'metrics']) t.equal((await fetch(`http://${listen}/${path}`)).status, 200)
  t.strictSame(await (await fetch(`http://${listen}/readyz`)).json(), { ok: false, reasons: ['the peer is starting'] })
  t.equal((await fetch(`http://${listen}/servingz`)).status, 503)
  response.resolve(await first.invite('worker'))
  const peer = await starting
  t.strictSame(await (await get(peer, '/readyz')).json(), { ok: true, reasons: [] })
  await peer.stop()
  await t.rejects(get(peer, '/livez'))
})

t.test('a worker without managers stays live, and says why it is not ready', async (t) => {
  await second.stop()
  await first.stop()
  await eventually('the worker is not ready', async () => (await get(worker, '/readyz')).status === 503)
  t.match(await (await get(worker, '/readyz')).json(), { reasons: [/^no session with a leader; connected to/] })
  t.equal((await get(worker, '/livez')).status, 200)
})
