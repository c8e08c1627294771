/**
 * Wires up usage metrics. Each node measures its tasks and its proxy's traffic, and publishes the results by gossip. A manager
 * reads them there, and can query a node directly.
 */

import type { UsageSources } from '../../features/usage/usage-watch.js'
import type { Agent } from '../../runtime/agent/index.js'
import { NodeMeter } from '../../runtime/agent/usage/node-meter.js'
import { type OwnUsage, usageCaller } from '../rpc/usage-calls.js'
import { type PeerState, requireStarted } from './peer-state.js'

/**
 * Measures until the peer stops. A gauge is a service's own metric. While any service has one, the meter visits all tasks, not
 * only those whose driver measures usage.
 */
export function startMeter(peer: PeerState, agent: Agent): void {
  const { catalog, traffic } = requireStarted(peer.ingress, 'ingress')
  const meter = new NodeMeter({
    ...peer.theGossip().usage,
    clock: peer.chores,
    runners: () => agent.runners(catalog.services().some(({ gauge }) => gauge !== undefined) ? 'all' : 'measurable'),
    gaugeOf: (service) => catalog.service(service)?.gauge,
    traffic: () => traffic.read(peer.clock.now()),
  })
  peer.meter = meter
  traffic.onReport = () => meter.publish()
  peer.stopping.signal.addEventListener('abort', () => meter.stop(), { once: true })
  meter.start()
}

export function ownUsage(peer: PeerState): OwnUsage {
  return { manager: () => peer.manager, taskUsage: (services) => peer.meter?.tasks(services) ?? [] }
}

export function usageSources(peer: PeerState): UsageSources {
  return { ...peer.theGossip().usage, call: usageCaller(peer.id, ownUsage(peer), peer.thePool()), chores: peer.chores }
}
