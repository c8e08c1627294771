import { copyInput } from '../base/copy.js'
import { requireRealTimers } from '../base/timers.js'
import type { Client } from '../protocol/contract/cluster.js'
import { type ClientOptions, connect as connectHere } from './client/connect.js'
import { hangMsOf, type ThreadOptions } from './thread-options.js'

/** The options of `connect`. */
export interface ConnectOptions extends ClientOptions, ThreadOptions {}

/**
 * Connects to a cluster without joining it, and fails over between the managers in the URL. The manager token grants operator
 * access. The worker token allows reads and use of the key-value store. The token is exchanged for a 12-hour certificate, which
 * is renewed as needed. The link keeps the process alive until `stop()`.
 * @param url A join string or an access key, `skein://TOKEN@host:port[,host:port]`, or the key string in a peer's control file
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_BAD_JOIN_STRING, ERR_SKEIN_UNREACHABLE, ERR_SKEIN_BAD_JOIN_SECRET,
 * ERR_SKEIN_BAD_ACCESS_KEY, ERR_SKEIN_OTHER_CLUSTER,
 * ERR_SKEIN_BAD_CERTIFICATE, ERR_SKEIN_WIRE_VERSION
 * @example
 * import { connect } from 'skein'
 *
 * const client = await connect('skein://TOKEN@10.0.0.1:7470,10.0.0.2:7470')
 * for (const node of (await client.nodes.list()).items) console.log(node.name, node.state)
 * await client.stop()
 */
export async function connect(url: string, options: ConnectOptions = {}): Promise<Client> {
  const o = copyInput(options, ['logger'])
  requireRealTimers()
  // `hangMs` is defined only with `thread: true`, which runs the client's connections in a worker thread.
  const hangMs = hangMsOf(o)
  if (hangMs === undefined) return await connectHere(url, o)
  const { connectInThread } = await import('./thread/threaded-client.js')
  return await connectInThread(url, o, hangMs)
}
