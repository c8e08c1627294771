/** A worker peer with a socket.io server, which a test kills. Argument: a join string. */
import { createServer } from 'node:http'
import { Server } from 'socket.io'
import { createAdapter } from '../../../../lib/frontends/adapters/socket-io/index.js'
import { createPeer } from '../../../../lib/index.js'

process.on('disconnect', () => process.exit())
new Server(createServer(), { adapter: createAdapter(await createPeer({ join: process.argv[2], listen: '127.0.0.1:0' })) })
