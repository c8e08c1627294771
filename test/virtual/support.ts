/**
 * Starts real peers and clients in this process, on an in-memory network and a virtual clock. The clock jumps to the next timer
 * whenever the process is idle, so waiting takes no real time. The helpers have the same names as those in
 * test/support/cluster.ts.
 */
import { once } from 'node:events'
import { silentLogger } from '../../lib/base/logger.js'
import { pause } from '../../lib/base/pause.js'
import { type Client, inlineDriver, makeFoundingToken, type Peer, type PeerOptions, type RuntimeDriver } from '../../lib/index.js'
import { connectOver } from '../../lib/peer/client/connect.js'
import { createPeerOver } from '../../lib/peer/peer.js'
import { makeExpiringSeed } from '../../lib/protocol/security/token-expiry.js'
import { bootstrapCluster, type TestCluster, type TestNode } from '../cluster/test-nodes.js'
import type { Teardown } from '../support/cluster.js'
import { eventuallyBy } from '../support/eventually.js'
import { clock } from './clock.js'
import { network } from './network.js'

export { freshDir, type Teardown } from '../support/cluster.js'
export { clock } from './clock.js'
export { freePorts } from './network.js'

export const eventually = eventuallyBy(clock)

export interface VirtualCluster extends TestCluster {
  /** An operator's client, which knows all managers. */
  readonly client: Client
}

/**
 * Starts the managers m1, m2… and the workers w1, w2…, and resolves when all are ready and the managers vote. Each can be
 * stopped, restarted and cut off. Their `inline` driver has the function `web`. Everything stops after the test.
 */
export async function startCluster(
  t: Teardown,
  { managers = 3, workers = 0, options = {} }: { managers?: number; workers?: number; options?: PeerOptions } = {},
): Promise<VirtualCluster> {
  const testCluster = await bootstrapCluster(t, managers, workers, { network, options: { logger: silentLogger, ...options } })
  const client = await connect(await (testCluster.managers[0] as TestNode).peer.invite('manager'))
  t.teardown(() => client.stop())
  return { ...testCluster, client }
}

/** A peer that is stopped after the test. */
export async function startPeer(t: Teardown, options: PeerOptions): Promise<Peer> {
  const peer = await createPeer(options)
  t.teardown(() => peer.stop())
  return peer
}

export function createPeer(options: PeerOptions = {}): Promise<Peer> {
  return createPeerOver(network, { logger: silentLogger, drivers: [fakeProcessDriver()], ...options })
}

export function connect(url: string, options?: Parameters<typeof connectOver>[2]): Promise<Client> {
  return connectOver(network, url, options)
}

/** A bootstrap token whose first day begins now. The virtual clock may be years ahead of the real one. */
export function newToken(): string {
  return makeFoundingToken(makeExpiringSeed(clock.wallMs()))
}

/** Lets virtual time pass. */
export function pass(durationMs: number): Promise<void> {
  return pause(clock, durationMs)
}

/**
 * Replaces the process driver, because a real child process would keep virtual time from advancing. Its only command, `sleep`,
 * runs until it is stopped.
 */
export function fakeProcessDriver(): RuntimeDriver {
  const driver = inlineDriver({ functions: { sleep: async ({ signal }) => void (await once(signal, 'abort')) } })
  return { ...driver, name: 'process' }
}
