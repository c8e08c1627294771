// Tests an ACME order against an authority on loopback that checks nothing, and whose replicas lag.
import { once } from 'node:events'
import { connect, createServer } from 'node:tls'
import t, { type Test } from 'tap'
import { type FinalizedOrder, newKey, orderCertificate } from '../../../../lib/features/routes/acme-order.js'
import { AcmeChallenges } from '../../../../lib/runtime/ingress/proxy/http/acme-challenges.js'
import { serve } from '../../frontends/adapters/support.js'

/** `failures` has the statuses with which the next requests for a path fail. */
async function start(t: Test, failures: Record<string, number[]>) {
  const state = {
    issued: 0,
    agents: new Set<unknown>(),
    waits: [] as unknown[],
    unfetched: undefined as FinalizedOrder | undefined,
  }
  const { url } = await serve(t, ({ url: path = '', headers }, response) => {
    state.agents.add(headers['user-agent']?.split('/')[0])
    if (path === '/finalize') state.issued++
    const failure = failures[path]?.shift()
    const order = {
      status: state.issued ? 'valid' : 'ready',
      authorizations: [],
      finalize: `${url}/finalize`,
      certificate: `${url}/cert`,
    }
    const directory = { newNonce: `${url}/nonce`, newAccount: `${url}/account`, newOrder: `${url}/new` }
    const location = { '/moved': '/directory', '/account': `${url}/account` }[path] ?? `${url}/order`
    const status = failure ?? { '/moved': 302, '/new': 201 }[path] ?? 200
    response.writeHead(status, { 'replay-nonce': 'n', 'retry-after': '7', location })
    response.end(
      path === '/cert' && !failure ? 'CHAIN' : JSON.stringify(failure ? { detail: 'not now' } : { ...directory, ...order }),
    )
  })
  const order = () =>
    orderCertificate('shop.test', {
      ...{ directory: `${url}/moved`, accountKey: newKey(), signal: new AbortController().signal, unfetched: state.unfetched },
      finalized: (unfetched) => Object.assign(state, { unfetched }),
      limited: (retryAfter) => state.waits.push(retryAfter),
      publish: async () => undefined,
      pause: async () => undefined,
    })
  return { state, order }
}

t.test('an order and a certificate that are missing for a moment are read again', async (t) => {
  const { state, order } = await start(t, { '/order': [404], '/cert': [404, 500] })
  t.match(await order(), /^CHAIN\n-----BEGIN PRIVATE KEY/)
  t.same([state.issued, [...state.agents]], [1, ['skein']])
})

t.test('after a lasting lag or a rate limit, the next attempt fetches the same certificate', async (t) => {
  const { state, order } = await start(t, { '/cert': [...Array(20).fill(404), 429] })
  await t.rejects(order(), /not now/)
  await t.rejects(order(), /status 429: not now/)
  t.same([await order(), state.issued, state.waits], [`CHAIN\n${state.unfetched?.key}`, 1, ['7']])
})

t.test('a host has a placeholder certificate only while its challenge is pending', async (t) => {
  let nowMs = 0
  const challenges = new AcmeChallenges({ now: () => nowMs })
  challenges.set('shop.test', 'token', 'answer')
  const server = createServer({ SNICallback: (host, done) => done(null, challenges.placeholderFor(host)) }, (socket) =>
    socket.end(),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  const { port } = server.address() as { port: number }
  const shakeHands = (servername: string) =>
    once(connect({ host: '127.0.0.1', port, servername, rejectUnauthorized: false }).resume(), 'secureConnect')
  await t.resolves(shakeHands('shop.test'))
  await t.rejects(shakeHands('other.test'))
  nowMs = 600_000
  await t.rejects(shakeHands('shop.test'))
})
