import dns from 'node:dns'
import type { LookupFunction } from 'node:net'
import type { Clock } from '../../../base/clock.js'

const systemLookupMs = 2_000

/**
 * The DNS lookup for the alert webhook. It queries DNS directly if the system's lookup is slow: that needs one of libuv's
 * threads, and a hung disk can block them all just when the alert about it must be sent.
 */
export function lookupWithFallback(clock: Clock): LookupFunction {
  return (host, options, callback) => {
    let isDone = false
    const finish: typeof callback = (...result) => {
      if (isDone) return
      isDone = true
      cancel()
      callback(...result)
    }
    const found = (address: string): void => finish(null, options.all ? [{ address, family: 4 }] : address, 4)
    const cancel = clock.after(systemLookupMs, () => {
      if (host === 'localhost') found('127.0.0.1')
      // After an error, the system's lookup may still succeed.
      else dns.resolve4(host, (_error, addresses) => addresses?.[0] && found(addresses[0]))
    })
    dns.lookup(host, options, finish)
  }
}
