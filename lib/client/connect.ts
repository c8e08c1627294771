import { makeId } from '../base/ids.js'
import type { Logger } from '../base/logger.js'
import { guarded, isLogger, loggerWords, stderrLogger } from '../base/loggers.js'
import { systemClock, systemRandom } from '../base/system.js'
import { invalidOption, refuseUnknown, sharedOptions } from '../contract/call-options.js'
import type { Client } from '../contract/cluster.js'
import { Coordinator } from '../coordination/index.js'
import { replicationOver } from '../machines/index.js'
import { OptionWarnings } from '../model/option-warnings.js'
import { clusterOver } from './cluster.js'
import { CallQueue } from './connection/call-queue.js'
import { ClientLinks, type ClientNetwork } from './connection/client-links.js'
import { LinkCaller } from './connection/link-caller.js'
import { ManagerChoice } from './connection/manager-choice.js'
import { PutGatherer } from './connection/put-gatherer.js'
import { NamespaceApis } from './namespace-apis.js'

/**
 * Connects to a cluster without joining it, and fails over between the managers in the URL. The manager token grants operator
 * access. The worker token allows reads and use of the key-value store. The token is exchanged for a 12-hour certificate, which
 * is renewed as needed. The link keeps the process alive until `stop()`.
 * @param url A join string or an access key, `skein://TOKEN@host:port[,host:port]`, or the key string in a peer's control file
 * @param o With `discover`, the client also fails over to managers that the URL does not name. Without `logger`, warnings go to stderr.
 * `reread` is asked for the current URL before each new link, as for a control file. If it rejects, the last URL stays.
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
export async function connect(
  url: string,
  o: {
    readonly signal?: AbortSignal | undefined
    readonly discover?: boolean | undefined
    readonly logger?: Logger | undefined
    readonly reread?: (() => Promise<string>) | undefined
  } = {},
): Promise<Client> {
  return await connectOver({ clock: systemClock }, url, o)
}

/** Like `connect`, over a custom network. @internal */
export async function connectOver(network: ClientNetwork, url: string, o: Parameters<typeof connect>[1] = {}): Promise<Client> {
  refuseUnknown('connect', o, ['signal', 'discover', 'logger', 'reread'], sharedOptions)
  if (typeof url !== 'string') throw invalidOption('url', `connect: expected a join string, got ${typeof url}`, undefined)
  if (o.logger !== undefined && !isLogger(o.logger)) throw invalidOption('logger', `connect: logger: ${loggerWords}`, undefined)
  if (o.reread !== undefined && typeof o.reread !== 'function')
    throw invalidOption('reread', 'connect: reread: expected a function that resolves with a URL', undefined)
  const logger = o.logger === undefined ? stderrLogger() : guarded(o.logger)
  new OptionWarnings(logger).flag('connect', 'discover', o.discover, 'only the managers in the URL are used')
  const { clock } = network
  const links = new ClientLinks(network, url, o.reread)
  const choice = new ManagerChoice(links)
  const linked = new LinkCaller({ clock, random: systemRandom, choice, isClient: true, stopping: links.stopping })
  const caller = new CallQueue(new PutGatherer(linked, clock), clock)
  const self = { node: `client-${makeId(systemRandom)}` }
  const holder = { caller, clock, random: systemRandom, logger, self: () => self, task: process.env.SKEIN_TASK }
  const coordinator = new Coordinator(holder)
  const namespaces = new NamespaceApis(holder)
  const stop = (): Promise<void> => {
    o.signal?.removeEventListener('abort', stop)
    return Promise.all([coordinator.stop(), namespaces.stop()]).then(() => links.stop())
  }
  o.signal?.addEventListener('abort', stop, { once: true })
  try {
    await links.reach(o.signal)
  } catch (error) {
    await stop()
    throw error
  }
  if (o.discover === true) void links.discoverManagers()
  const cluster = clusterOver(caller, clock, (head) => coordinator.processLease(head), logger)
  return {
    ...cluster,
    ...coordinator.api,
    ...replicationOver({ caller, clock }, logger),
    namespace: namespaces.get,
    stop,
    [Symbol.asyncDispose]: stop,
  }
}
