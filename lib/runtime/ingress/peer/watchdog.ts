/** Notices a proxy that runs but no longer responds. Such a proxy keeps its ports open, so its clients hang. */
import type { Clock } from '../../../base/clock.js'
import type { ClosedPort } from '../../../model/traffic/closed-port.js'
import type { StartedProxy } from '../start-proxy.js'

const tickMs = 1_000
/** With fewer, a proxy that is only overloaded would lose its connections. With more, clients hang longer. */
const unansweredTicksMax = 15
/** On a starved host, loading the proxy takes longer than that, and every replacement would be killed in turn. */
const slowStartTicksMax = 120

/**
 * Pings the proxy until it exits, and calls `frozen` if it stops responding. It counts ticks rather than time, so that a stall of
 * the peer or the host is not blamed on the proxy.
 * @param reported Gets each response: the public ports that the proxy has not opened, or undefined if they are unknown.
 * @param isStarting Allows more time for the first response.
 */
export function watchProxy(
  proxy: Pick<StartedProxy, 'call' | 'ended'>,
  clock: Pick<Clock, 'after'>,
  frozen: () => void,
  reported?: (closed: readonly ClosedPort[] | undefined) => void,
  { isStarting = false } = {},
): void {
  let ticksMax = isStarting ? slowStartTicksMax : unansweredTicksMax
  let unansweredTicks = 0
  const onResponse = (closed?: readonly ClosedPort[]): void => {
    unansweredTicks = 0
    ticksMax = unansweredTicksMax
    reported?.(closed ?? undefined)
  }
  const tick = (): void => {
    if (unansweredTicks >= ticksMax) {
      frozen()
      return
    }
    cancel = clock.after(tickMs, tick)
    if (unansweredTicks++ === 0) proxy.call('ping').then(onResponse, () => onResponse())
  }
  let cancel = clock.after(isStarting ? 0 : tickMs, tick)
  void proxy.ended.then(() => cancel())
}
