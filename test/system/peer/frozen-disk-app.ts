/** An app that embeds a busy manager. It answers each line of input after a file read and a host name lookup of its own. */
import { lookup } from 'node:dns/promises'
import { readFile } from 'node:fs/promises'
import { createInterface } from 'node:readline'
import { createPeer } from '../../../lib/index.js'

const peer = await createPeer({ name: 'app', dir: process.argv[2] as string })
const task = { command: ['sh', '-c', 'while :; do echo line; sleep 0.1; done'] }
await peer.services.create({ name: 'chatty', task, mode: { replicas: 6 }, update: { monitorMs: 100 } }, { wait: true })
const writes = setInterval(() => void peer.kv.put('key', 'value').catch(() => undefined), 100)
console.log('ready')
for await (const _ of createInterface({ input: process.stdin })) {
  await Promise.all([readFile(process.argv[1] as string), lookup('localhost')])
  console.log((await peer.problems()).items.map(({ title }) => title).join('; '))
}
clearInterval(writes)
await peer.stop()
