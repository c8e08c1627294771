/** Implements `connect()` in the caller's thread. It creates a client, which calls a cluster's managers without becoming a node. */
import { makeId } from '../../base/ids.js'
import type { Logger } from '../../base/logger.js'
import { invalidLoggerMessage, isLogger, safeLogger, stderrLogger } from '../../base/loggers.js'
import { systemClock, systemRandom } from '../../base/system.js'
import { ClientLinks, type ClientNetwork } from '../../control/client/connection/client-links.js'
import { rejectHeldCluster } from '../../control/client/connection/held-cluster.js'
import { LeaderShortcut } from '../../control/client/connection/leader-shortcut.js'
import { LinkCaller } from '../../control/client/connection/link-caller.js'
import { ManagerSelector } from '../../control/client/connection/manager-selector.js'
import { rejectTruthy } from '../../model/option-mistakes.js'
import { invalidOption, rejectUnknownOptions, sharedOptions } from '../../protocol/contract/call-options.js'
import type { Client } from '../../protocol/contract/cluster.js'
import { AppSide } from './app-side.js'

/** The options of `connect` that apply with or without a thread. */
export interface ClientOptions {
  /** Stops the client when aborted. */
  readonly signal?: AbortSignal | undefined
  /** Also uses managers that the URL does not name: after a failure, and to reach the leader directly. */
  readonly discover?: boolean | undefined
  /** Receives the client's log messages. Default: warnings go to stderr. */
  readonly logger?: Logger | undefined
  /**
   * Asked for the current URL before each new connection, for a URL that changes, such as the one in a peer's `control.json`. If
   * it rejects, the last URL stays.
   */
  readonly reread?: (() => Promise<string>) | undefined
}

/** The public `connect` of `peer/connect`, without a thread. */
export async function connect(url: string, o: ClientOptions = {}): Promise<Client> {
  return await connectOver({ clock: systemClock }, url, o)
}

/** Like `connect`, over a custom network. @internal */
export async function connectOver(network: ClientNetwork, url: string, o: ClientOptions = {}): Promise<Client> {
  const { links, choice, deps, open } = clientParts(network, url, o.reread, checkConnect(url, o))
  const app = new AppSide(deps)
  const stop = async (): Promise<void> => {
    o.signal?.removeEventListener('abort', stop)
    await app.stop()
    await app.finishCalls(o.signal)
    await links.stop()
  }
  o.signal?.addEventListener('abort', stop, { once: true })
  try {
    await open(o.signal)
  } catch (error) {
    await stop()
    throw error
  }
  if (o.discover === true) void links.discoverManagers(choice)
  return app.asClient(stop)
}

/**
 * Validates the arguments of `connect`, and returns the logger to use.
 * @internal
 */
export function checkConnect(url: string, o: ClientOptions): Logger {
  rejectUnknownOptions('connect', o, ['signal', 'discover', 'logger', 'reread', 'thread', 'hangMs'], sharedOptions)
  if (typeof url !== 'string') throw invalidOption('url', `connect: expected a join string, got ${typeof url}`, undefined)
  if (o.logger !== undefined && !isLogger(o.logger))
    throw invalidOption('logger', `connect: logger: ${invalidLoggerMessage}`, undefined)
  if (o.reread !== undefined && typeof o.reread !== 'function')
    throw invalidOption('reread', 'connect: reread: expected a function that resolves with a URL', undefined)
  rejectTruthy('connect', 'discover', o.discover)
  return o.logger === undefined ? stderrLogger() : safeLogger(o.logger)
}

/**
 * Builds a client's connections, its manager selection, and the dependencies of its API.
 * @internal
 */
export function clientParts(network: ClientNetwork, url: string, reread: ClientOptions['reread'], logger: Logger) {
  const { clock } = network
  const links = new ClientLinks(network, url, reread)
  const shortcut = new LeaderShortcut({
    clock,
    candidates: (than) => links.candidates(than),
    dial: (address) => links.dial(address),
  })
  const choice = new ManagerSelector(links, shortcut)
  const caller = new LinkCaller({ clock, random: systemRandom, choice, isClient: true, stopping: links.stopping })
  const self = { node: `client-${makeId(systemRandom)}` }
  const deps = { caller, clock, random: systemRandom, logger, self: () => self, task: process.env.SKEIN_TASK }
  const open = async (signal: AbortSignal | undefined) => await rejectHeldCluster(caller, [await links.open(signal)], signal)
  return { links, choice, deps, open }
}
