/**
 * A script that emits one socket.io event through skein's adapter, and must then exit. Arguments: a join string, and `close` to
 * close the socket.io server before stopping the client.
 */
import { createServer } from 'node:http'
import { Server } from 'socket.io'
import { createAdapter } from '../../../../lib/frontends/adapters/socket-io/index.js'
import { connect } from '../../../../lib/index.js'

const [url = '', ending] = process.argv.slice(2)
const client = await connect(url)
const emitter = new Server(createServer(), { adapter: createAdapter(client) })
emitter.emit('note', ending)
if (ending === 'close') await emitter.close()
await client.stop()
