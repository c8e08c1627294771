/** The program of the proxy process. Its peer starts it, and it ends with its peer. */
import { openChannel, type Port } from './channel.js'
import { NodeProxy, type PeerCalls } from './proxy/node-proxy.js'

// A terminal or a service manager signals all processes at once. The peer still needs the proxy to drain its tasks.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => undefined)
process.on('disconnect', () => process.exit())
if (!process.connected) process.exit()

const peer = openChannel<PeerCalls>(process as Port, () => proxy)
const proxy: NodeProxy = new NodeProxy(JSON.parse(process.argv[2] ?? ''), peer)
