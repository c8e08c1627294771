/**
 * Tests what lets the proxy process outlive its peer, for example during an upgrade: when it exits, which tasks it still uses,
 * and how sockets are passed over its Unix control socket. `aloneMs` is the time without a peer.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import fs, { mkdirSync, readFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { openChannel } from '../../../../lib/runtime/ingress/channel.js'
import { HandleCarrier, type SocketHandle } from '../../../../lib/runtime/ingress/handles.js'
import { withAwayTasks } from '../../../../lib/runtime/ingress/proxy/away-tasks.js'
import { staysAlone } from '../../../../lib/runtime/ingress/proxy/orphaned.js'
import { ListeningSockets } from '../../../../lib/runtime/ingress/proxy/sockets.js'
import { SocketDir } from '../../../../lib/runtime/ingress/socket-dir.js'
import { SocketPort } from '../../../../lib/runtime/ingress/socket-port.js'

const onLinux = { skip: process.platform !== 'linux' && 'proxies are kept only on Linux' }

await t.test('a proxy without a peer exits with its last container, or after a minute if it had none', async (t) => {
  // `containers` counts those that still run, and `hadContainers` says whether any ran when the peer left. `servesOtherNodes`
  // means that the proxy forwards clients to tasks on other nodes.
  for (const [containers, hadContainers, servesOtherNodes, aloneMs, stays] of [
    [1, true, false, 1e9, true],
    [0, true, true, 1_000, false],
    [0, false, true, 59_000, true],
    [0, false, true, 60_000, false],
    [0, false, false, 0, false],
  ] as const)
    t.equal(staysAlone({ containers, hadContainers, servesOtherNodes, aloneMs }), stays)
})

await t.test('a task whose peer is down counts as ready only while a tunnel to its node is open', async (t) => {
  const task = (node: string, isAway: boolean) => ({
    id: node,
    service: 's',
    node,
    address: '',
    state: 'draining' as const,
    isAway,
  })
  // The leader lists a task whose peer is down (`isAway`) as draining. The callback says to which nodes a tunnel is open.
  const tasks = withAwayTasks([task('near', true), task('far', true), task('near', false)], (node) => node === 'near')
  t.same(
    tasks.map(({ state }) => state),
    ['ready', 'draining', 'draining'],
  )
  t.equal(withAwayTasks(tasks, () => false)[0]?.state, 'draining')
})

await t.test('the proxy loads no file after its start, because an upgrade may have replaced it', async (t) => {
  const files = new Set([fileURLToPath(new URL('../../../../lib/runtime/ingress/skein-proxy.js', import.meta.url))])
  for (const file of files)
    for (const [, path = ''] of readFileSync(file, 'utf8').matchAll(/ from '(\.[^']*)'/g)) files.add(join(dirname(file), path))
  t.ok(files.size > 30)
  // Exempt, because a persistent proxy starts its password-checking thread in advance.
  t.ok(files.delete([...files].find((file) => file.endsWith('password-checks.js')) ?? ''))
  t.same(
    [...files].filter((file) => /\bimport\((?!'node:)/.test(readFileSync(file, 'utf8'))),
    [],
  )
})

t.test('the socket directory is written to only if its mode is wrong', onLinux, async (t) => {
  const path = t.testdir({ proxy: {} })
  fs.chmodSync(join(path, 'proxy'), 0o755)
  const chmods = t.capture(fs, 'chmodSync', fs.chmodSync)
  syncBuiltinESMExports()
  SocketDir.prepare(path)
  SocketDir.prepare(path)
  chmods.restore()
  syncBuiltinESMExports()
  t.same(chmods.args(), [[join(path, 'proxy'), 0o700]])
})

/** Both ends of a control socket, in a directory whose path is too long for a socket. */
async function connected(t: Test) {
  const path = join(t.testdir(), 'long'.repeat(30))
  mkdirSync(path)
  const dir = SocketDir.make(path)
  const server = await dir.listen(dir.socketOf(7))
  t.same(dir.pids(), [7])
  const near = HandleCarrier.connect(dir.socketOf(7))
  const [[accepted]] = await Promise.all([once(server, 'connection'), once(near.socket, 'connect')])
  server.close()
  t.teardown(() => near.socket.destroy())
  return { dir, near, far: new SocketPort(HandleCarrier.over(accepted)) }
}

await t.test('listeners and connections pass over the control socket, between large messages', onLinux, async (t) => {
  const { dir, near, far } = await connected(t)
  // The listening sockets of the outgoing proxy and of its successor, which inherits them.
  const [old, next] = [new ListeningSockets(), new ListeningSockets()]
  const remote = {
    inherit: (key: string, handle: SocketHandle) => next.inherit(key, handle),
    size: (bytes: Uint8Array) => bytes.length,
    greet: (socket: Socket) => void socket.end('hello').resume(),
  }
  openChannel(far, () => remote)
  const call = openChannel<typeof remote>(new SocketPort(near), () => ({}))
  const claims = (['tcp', 'udp'] as const).map((protocol) => ({ protocol, port: 0, address: '127.0.0.1' }))
  const before = await Promise.all(claims.map((claim) => old.open(claim)))
  const [tcpPort = 0, udpPort = 0] = before.map((each) => (each.address() as AddressInfo).port)
  const calls = [...old.handles()].flatMap(([key, handle]) => [call('size', Buffer.alloc(3e6)), call('inherit', key, handle)])
  t.same(await Promise.all(calls), [3e6, undefined, 3e6, undefined])

  // These clients arrive while nobody accepts.
  old.retire()
  const [client, sender] = [connect(tcpPort, '127.0.0.1'), createSocket('udp4')]
  await Promise.all([once(client, 'connect'), new Promise((sent) => sender.send('ping', udpPort, '127.0.0.1', sent))])
  const after = await Promise.all(claims.map((claim) => next.open(claim)))
  const [[accepted], [datagram]] = await Promise.all([once(after[0] as never, 'connection'), once(after[1] as never, 'message')])
  t.equal(String(datagram), 'ping')
  await call('greet', accepted)
  t.equal(String(await client.toArray()), 'hello')

  const [one, other] = await dir.pair()
  await call('greet', one)
  t.equal(String(await other.toArray()), 'hello')
  for (const each of [...before, ...after, sender, dir]) each.close()
})

for (const [what, bytes] of Object.entries({ oversized: 'ffffffff', 'not a value': '00000002abcd', empty: '00000000' }))
  await t.test(`a message that is ${what} closes the control socket`, onLinux, async (t) => {
    const { dir, near, far } = await connected(t)
    near.socket.resume().write(Buffer.from(bytes, 'hex'))
    await t.resolves(once(far, 'disconnect'))
    dir.close()
  })
