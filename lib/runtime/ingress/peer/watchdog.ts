/** Notices a proxy that runs but no longer answers. Such a proxy keeps its ports open, so its clients hang. */
import type { Clock } from '../../../base/clock.js'
import type { ClosedPort } from '../../../model/traffic/closed-port.js'
import type { StartedProxy } from '../start-proxy.js'

const tickMs = 1_000
/** With fewer, a proxy that is only overloaded would lose its connections. With more, clients hang longer. */
const unansweredTicksMax = 15

/** Pings until the proxy ends. Ticks are counted, not time, so that a stall of the peer or the host accuses nobody. */
export function watchProxy(
  proxy: Pick<StartedProxy, 'call' | 'ended'>,
  clock: Pick<Clock, 'after'>,
  frozen: () => void,
  reported?: (closed: readonly ClosedPort[] | undefined) => void,
): void {
  let unansweredTicks = 0
  const answered = (closed?: readonly ClosedPort[]): void => {
    unansweredTicks = 0
    reported?.(closed ?? undefined)
  }
  const tick = (): void => {
    if (unansweredTicks >= unansweredTicksMax) {
      frozen()
      return
    }
    cancel = clock.after(tickMs, tick)
    if (unansweredTicks++ === 0) proxy.call('ping').then(answered, () => answered())
  }
  let cancel = clock.after(tickMs, tick)
  void proxy.ended.then(() => cancel())
}
