import { once } from 'node:events'
import { createServer } from 'node:http'
import { io as dial } from 'socket.io-client'
import { createPeer } from 'skein'

const peer = await createPeer()
const httpServer = createServer().listen(0, '127.0.0.1')
await once(httpServer, 'listening')
// recipe adapters: skein/socket.io
io.on('connection', (socket) => socket.join('kitchen'))
const client = dial(`http://127.0.0.1:${httpServer.address().port}`)
await once(client, 'connect')
const ordered = once(client, 'order')
// recipe adapters: const emitter
console.log(answers, ...(await ordered))
await io.close()
client.close()
await peer.stop()
