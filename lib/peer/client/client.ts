import { refuseUnknown, sharedOptions } from '../../api/call-options.js'
import { clusterOver } from '../../api/cluster.js'
import { LinkCaller } from '../../api/link-caller.js'
import { systemClock, systemRandom } from '../machine/system-world.js'
import type { Client } from '../types.js'
import { ClientLinks } from './client-links.js'
import { ManagerChoice } from './manager-choice.js'

/**
 * Talks to a cluster without being part of it; outlives any one of the managers in the URL. With the manager's token it operates
 * the cluster, with the worker's it reads and uses keys; the token is said once, for a certificate of twelve hours that is renewed at need.
 * Its link keeps the process alive until `stop()`.
 * @param url `skein://TOKEN@host:port[,host:port]`, or the key string in a peer's control file
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_BAD_JOIN_STRING, ERR_SKEIN_UNREACHABLE, ERR_SKEIN_BAD_JOIN_SECRET, ERR_SKEIN_OTHER_CLUSTER,
 * ERR_SKEIN_BAD_CERTIFICATE, ERR_SKEIN_WIRE_VERSION
 */
export async function connect(url: string, o: { readonly signal?: AbortSignal } = {}): Promise<Client> {
  refuseUnknown('connect', o, ['signal'], sharedOptions)
  const links = new ClientLinks(url)
  const stop = (): Promise<void> => {
    o.signal?.removeEventListener('abort', stop)
    return links.stop()
  }
  o.signal?.addEventListener('abort', stop, { once: true })
  try {
    await links.reach(o.signal)
  } catch (error) {
    await stop()
    throw error
  }
  const choice = new ManagerChoice(links)
  const caller = new LinkCaller({ clock: systemClock, random: systemRandom, choice, isClient: true, stopping: links.stopping })
  return { ...clusterOver(caller, systemClock), stop, [Symbol.asyncDispose]: stop }
}
