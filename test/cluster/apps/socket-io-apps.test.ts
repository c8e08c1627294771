/**
 * Tests that the socket.io adapter warns when different apps, identified by their package.json names, share the default topic
 * prefix. `counts(n)` waits until a server knows n servers.
 */
import { writeFileSync } from 'node:fs'
import t from 'tap'
import type { AdapterOptions } from '../../../lib/frontends/adapters/socket-io/index.js'
import { eventually, freshDir, startPeer } from '../support.js'
import { socketServer } from './adapters/socket-io.js'
import { warnings } from './adapters/support.js'

t.test('servers of different packages warn if both use the default prefix', async (t) => {
  const [peer, home] = [await startPeer(t, {}), process.cwd()]
  process.chdir(freshDir(t))
  const start = (name: string, options?: AdapterOptions) => {
    writeFileSync('package.json', JSON.stringify({ name }))
    return socketServer(t, peer, name, options)
  }
  try {
    const servers = [await start('shop'), await start('shop'), await start('emitter', { prefix: 'socket.io/' })]
    await Promise.all(servers.map(({ counts }) => counts(3)))
    t.same(warnings, [])
    await (await start('chat')).counts(4)
    await eventually('three servers warn', async () => warnings.length === 3)
    t.match(warnings.sort(), [/chat and shop.*its own prefix/, /shop and chat/, /shop and chat/])
  } finally {
    process.chdir(home)
  }
})
