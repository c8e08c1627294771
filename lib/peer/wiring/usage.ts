/** Connects the measuring of usage to the agent, the proxies, gossip and the manager. */
import type { UsageSources } from '../../manager/usage/usage-watch.js'
import { type OwnUsage, usageAsker } from '../rpc/usage-calls.js'
import type { PeerState } from './peer-state.js'

export function ownUsage(peer: PeerState): OwnUsage {
  return { manager: () => peer.manager, taskUsage: () => [] }
}

export function usageSources(peer: PeerState): UsageSources {
  return { ...peer.theGossip().usage, ask: usageAsker(peer.id, ownUsage(peer), peer.thePool()), chores: peer.chores }
}
