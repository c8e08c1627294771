import { writeFileSync } from 'node:fs'
import { createPeer } from 'skein'
import { threadDriver } from './thread-driver.mjs'

writeFileSync(
  'notes.mjs',
  `import { parentPort, workerData } from 'node:worker_threads'
  console.log('my notes are in', workerData.mounts['/notes'])
  parentPort.once('message', () => console.log('bye'))`,
)

const peer = await createPeer({ name: 'one', drivers: [threadDriver('volumes')] })
const mounts = [{ type: 'volume', source: 'notes', target: '/notes' }]
await peer.services.create({ name: 'notes', task: { driver: 'thread', command: ['notes.mjs'], mounts } }, { wait: true })
for await (const { text } of peer.services.logs('notes')) console.log(text) // my notes are in volumes/notes
console.log((await peer.volumes.get('notes')).nodeName) // one
await peer.stop()
