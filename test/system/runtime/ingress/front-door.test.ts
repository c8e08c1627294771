/**
 * Tests skein's proxy with real third-party software: Chromium as an HTTP/2 client, and HAProxy as a load balancer in front of
 * it.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { connect } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeer } from '../../../../lib/index.js'
import { parseProxyHeader } from '../../../../lib/runtime/ingress/proxy/proxy-protocol.js'
import { launchBrowser, noBrowser } from '../../../support/browser.js'
import { eventually } from '../../../support/engine.js'
import { freePort } from '../../../support/ports.js'
import { deploy } from '../../../support/reach.js'
import { selfSigned } from '../../../support/self-signed.js'
import { get } from '../../../support/web.js'

if (process.platform !== 'linux') {
  t.plan(0, 'needs loopback addresses other than 127.0.0.1')
  process.exit()
}
t.setTimeout(600_000)

const server = `
const server = require('http').createServer(({ url, headers }, response) => {
  if (url.startsWith('/events')) return response.writeHead(200, { 'Content-Type': 'text/event-stream' }).write('data: ' + url + '\\n\\n')
  if (url === '/page') return response.writeHead(200, { 'Content-Type': 'text/html', 'Set-Cookie': ['a=1', 'b=2'] }).end('<p>page')
  response.end(JSON.stringify(headers))
}).listen(process.env.PORT, '127.0.0.1')
new (require(process.argv[1]).Server)({ server }).on('connection', (ws) => ws.send('welcome'))`
const echo = `require('net').createServer((socket) => socket.on('error', () => {}).pipe(socket)).listen(process.env.PORT, '127.0.0.1')`

const [node, balancer, client] = ['127.0.31.1', '127.0.31.2', '127.0.31.3']
const [httpPort, httpsPort, published] = [await freePort(), await freePort(), await freePort()]
const peer = await createPeer({ listen: `${node}:0`, httpPort, httpsPort, trustedProxies: [balancer], logger: silentLogger })
t.teardown(() => peer.stop({ timeoutMs: 0 }))
const ca = selfSigned(`IP:${node},DNS:safe.test`)
const [tls, update] = [{ secret: 'pem' }, { monitorMs: 200 }]
await peer.secrets.create({ name: 'pem', data: ca })
const task = { command: [process.execPath, '-e', server, createRequire(import.meta.url).resolve('ws')] }
await Promise.all([
  deploy(peer, { name: 'web', task, update, routes: [{ host: node, tls }, { host: 'safe.test', tls }, { host: 'web.test' }] }),
  deploy(peer, {
    name: 'echo',
    task: { command: [process.execPath, '-e', echo] },
    update,
    ports: [{ published, proxyProtocol: 'v1' }],
  }),
])
const responds = (address: string, url: string) =>
  get(address, url, { ca }).then(
    ({ status }) => status === 200,
    () => false,
  )
await eventually('the route answers', () => responds(node, `https://safe.test:${httpsPort}/`))

t.test('Chromium holds twenty event streams, a WebSocket and a further request', { skip: noBrowser }, async (t) => {
  const browser = await launchBrowser()
  t.teardown(() => browser.close())
  const page = await browser.newPage({ ignoreHTTPSErrors: true })
  await page.goto(`https://${node}:${httpsPort}/page`)
  const seen = await page.evaluate(`(async () => {
    const first = (source) => new Promise((resolve, reject) => Object.assign(source, { onmessage: ({ data }) => resolve(data), onerror: reject }))
    const events = await Promise.all(Array.from({ length: 20 }, (_, index) => first(new EventSource('/events/' + index))))
    const greeting = await first(new WebSocket('wss://' + location.host))
    const { cookie } = await (await fetch('/headers')).json()
    return { events, greeting, cookie, protocol: performance.getEntriesByType('navigation')[0].nextHopProtocol }
  })()`)
  const events = Array.from({ length: 20 }, (_, index) => `/events/${index}`)
  t.same(seen, { events, greeting: 'welcome', cookie: 'a=1; b=2', protocol: 'h2' })
})

const env = { PATH: `${process.env.PATH}:/usr/sbin` }
const noHaproxy = spawnSync('haproxy', ['-v'], { env }).error !== undefined && 'needs haproxy'

t.test('behind HAProxy, a task sees the client and its scheme', { skip: noHaproxy }, async (t) => {
  const dir = t.testdir({ pem: ca })
  const terminatesTls = `ssl crt ${join(dir, 'pem')}`
  const forwards = 'mode http\n option forwardfor\n http-request set-header X-Forwarded-Proto https'
  const setups = [
    { name: 'headers', scheme: 'https', bind: terminatesTls, settings: forwards, server: `${httpPort}` },
    { name: 'headers over h2c', scheme: 'https', bind: terminatesTls, settings: forwards, server: `${httpPort} proto h2` },
    { name: 'PROXY v1', scheme: 'http', bind: '', settings: '', server: `${httpPort} send-proxy` },
    { name: 'PROXY v2 before TLS', scheme: 'https', bind: '', settings: '', server: `${httpsPort} send-proxy-v2` },
    { name: 'PROXY v2 after TLS', scheme: 'https', bind: terminatesTls, settings: '', server: `${httpPort} send-proxy-v2-ssl` },
  ]
  const all = [...setups, { bind: '', settings: '', server: `${published} send-proxy-v2` }]
  const portOf = (index: number): number => 9_000 + index
  const sections = all.map(
    ({ bind, settings, server }, index) =>
      `listen way${index}\n bind ${balancer}:${portOf(index)} ${bind}\n ${settings}\n server node ${node}:${server} source ${balancer}\n`,
  )
  const config = `global\n maxconn 100\ndefaults\n timeout connect 1m\n timeout client 1m\n timeout server 1m\n${sections.join('')}`
  await writeFile(join(dir, 'config'), config)
  const haproxy = spawn('haproxy', ['-db', '-f', join(dir, 'config')], { env, stdio: ['ignore', 'ignore', 'inherit'] })
  t.teardown(() => void haproxy.kill('SIGKILL'))

  for (const [index, { name, scheme }] of setups.entries()) {
    const url = `${scheme}://${scheme === 'https' ? 'safe' : 'web'}.test:${portOf(index)}/`
    await eventually(`${name} answers`, () => responds(balancer, url))
    // `seen` holds the headers that the task received. The address that the client has forged must not be among them.
    const { seen } = await get(balancer, url, { ca, localAddress: client, headers: { 'x-forwarded-for': '192.0.2.66' } })
    t.has(seen, { 'x-real-ip': client, 'x-forwarded-proto': scheme }, name)
    t.notMatch(seen['x-forwarded-for'], '192.0.2.66')
  }
  const socket = connect({ host: balancer, port: portOf(setups.length), localAddress: client })
  t.teardown(() => void socket.destroy())
  // The echo service sends back the PROXY protocol header that it got from skein.
  const [header] = await once(socket, 'data')
  t.match(parseProxyHeader(header), {
    ends: { source: { host: client, port: socket.localPort }, destination: { host: balancer } },
  })
})
