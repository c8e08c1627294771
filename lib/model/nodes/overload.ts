/**
 * Evaluates a node's event loop lag, for `skein doctor`, the built-in alerts and the metrics. A peer times its disk and its
 * network on that event loop, so while it lags, slow syncs and timeouts say nothing about either. Pure.
 */

import { listSome } from '../../base/text/list-some.js'
import { formatRoundedDuration, hostThresholds } from './host-measures.js'

/** One Raft tick by default. A call needs several turns of the event loop, and waits this long for each. */
export const lagLimitMs = 100
/** Writing and syncing the log waits for the event loop up to this many times. */
export const ticksPerSync = 4
const busyCpu = 0.9

export interface LoadSignals {
  readonly cpu?: number
  readonly sustainedLagMs?: number
  readonly syncMs?: number | undefined
  readonly writeAgeMs?: number
}

interface LoadedNode {
  readonly name: string
  readonly load?: LoadSignals | undefined
}

/** True if the lag reaches its limit, or is enough to explain a Raft log sync (`syncMs`) that has reached the warning threshold. */
export function isLagging({ sustainedLagMs = 0, syncMs = 0 }: LoadSignals = {}): boolean {
  return sustainedLagMs >= lagLimitMs || (syncMs >= hostThresholds.syncMs.watch && ticksPerSync * sustainedLagMs >= syncMs)
}

export function describeLag({ name, load: { sustainedLagMs = 0, cpu = 0 } = {} }: LoadedNode): string {
  return `the event loop of ${name} lags by ${formatRoundedDuration(sustainedLagMs)} (host CPU ${Math.round(100 * cpu)} %)`
}

export function lagRemedy({ cpu = 0 }: LoadSignals = {}): string {
  const blocked = "if an app blocks the peer's thread, use createPeer({ thread: true })"
  return cpu >= busyCpu
    ? `find what uses the CPU with skein top, then limit or move it, or add CPUs; ${blocked}`
    : `${blocked}; otherwise check the peer's CPU limit, and whether the host swaps`
}

/** The advice for a timeout that involves these nodes, if one of them lags. It replaces advice about disks and firewalls. */
export function overloadRemedy(nodes: readonly LoadedNode[]): string | undefined {
  const names = new Set(nodes.filter(({ load }) => isLagging(load)).map(({ name }) => name))
  return names.size === 0
    ? undefined
    : `event loop lag can cause this, so reduce the CPU load on ${listSome([...names])} and check again`
}

/** Advises on each node separately, so that one node's lag does not hide another's closed port or slow disk. */
export function remedyUnlessLagging<N extends LoadedNode>(
  nodes: readonly N[],
  remedyOf: (others: readonly N[]) => string,
): string {
  const others = nodes.filter(({ load }) => !isLagging(load))
  return [overloadRemedy(nodes), others.length > 0 && remedyOf(others)].filter(Boolean).join('; ')
}
