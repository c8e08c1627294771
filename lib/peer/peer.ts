/** Resolves a peer's options, starts it, and cleans up after a failed start. The peer itself is in `running-peer`. */
import { hostname } from 'node:os'
import { systemRandom } from '../base/system.js'
import { isModule, loadDrivers } from './driver-module.js'
import { type PeerOptions, resolvePeerOptions } from './options.js'
import { startFailure } from './parts.js'
import { type RemoteApp, RunningPeer } from './running-peer.js'
import type { Peer, PeerNetwork } from './types.js'

/** Like `createPeer`, over a custom network. Tests and the demo use it to inject faults. @throws as `createPeer` */
export async function createPeerOver(network: PeerNetwork, options: PeerOptions): Promise<Peer> {
  return await startPeer(network, options)
}

/**
 * Starts a peer in the current thread.
 * @param remote Set in a worker thread: the connection to the app, which stays in its own thread.
 * @internal
 */
export async function startPeer(network: PeerNetwork, inputOptions: PeerOptions, remote?: RemoteApp): Promise<Peer> {
  const options = isModule(inputOptions?.drivers)
    ? { ...inputOptions, drivers: await loadDrivers(inputOptions.drivers) }
    : inputOptions
  const peer = new RunningPeer(network, resolvePeerOptions(options, hostname(), systemRandom), remote)
  try {
    await peer.start()
  } catch (error) {
    if ((await peer.abandon(error)) === 'join-anew') return await startPeer(network, options, remote)
    throw startFailure(peer.failure ?? error, options.signal)
  }
  return peer
}
