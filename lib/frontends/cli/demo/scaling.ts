/** Scales the live demo's service from the keyboard. */
import { retry, retryClassOf } from '../../../base/retry.js'
import type { Services } from '../../../protocol/contract/services.js'

/**
 * Resolves with the new replica count, or undefined if it stays. A call gives up after ten seconds without a quorum, but the user
 * has been told that scaling waits, so it is repeated. Setting the same count twice does no harm.
 */
export async function scaleOnceAvailable(
  services: Pick<Services, 'get' | 'scale'>,
  service: string,
  step: number,
  signal: AbortSignal,
): Promise<number | undefined> {
  const untilAvailable = <T>(call: () => Promise<T>): Promise<T> =>
    retry(call, (error) => {
      if (signal.aborted || retryClassOf(error) === undefined) throw error
    })
  const { desired } = await untilAvailable(() => services.get(service, { signal }))
  const replicas = Math.max(0, desired + step)
  if (replicas === desired) return undefined
  await untilAvailable(() => services.scale(service, replicas, { signal }))
  return replicas
}
