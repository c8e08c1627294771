/** Sends one message to the webhook. */

import { createHmac } from 'node:crypto'
import dns from 'node:dns'
import type { LookupFunction } from 'node:net'
import type { Clock } from '../../../base/clock.js'
import { codeOf } from '../../../base/errors.js'
import { sendOutgoing } from '../../../base/net/outgoing-request.js'
import type { WebhookSpec } from '../../../protocol/contract/insight/problems.js'

/** Slack allows its own receivers 3 s. A test must end within the default deadline of its call. */
export const webhookTimeoutMs = 5_000

/**
 * Resolves with the reason of a failure, which holds no part of the URL. Never rejects.
 * Redirects are not followed, and the response's body is not read.
 */
export async function postWebhook(
  { url, secret }: WebhookSpec,
  body: string,
  clock: Clock,
  signal?: AbortSignal,
): Promise<string | undefined> {
  const headers = {
    'content-type': 'application/json',
    'content-length': Buffer.byteLength(body),
    ...(secret !== undefined && { 'x-skein-signature': `sha256=${createHmac('sha256', secret).update(body).digest('hex')}` }),
  }
  const late = new AbortController()
  const cancel = clock.after(webhookTimeoutMs, () => late.abort())
  try {
    const response = await sendOutgoing(new URL(url), {
      ...{ method: 'POST', headers, body: [body], lookup: lookupWithFallback(clock) },
      // The timer above comes first.
      stallMs: 2 * webhookTimeoutMs,
      signal: AbortSignal.any([late.signal, signal ?? []].flat()),
    })
    const { statusCode = 0 } = response.destroy()
    return statusCode >= 200 && statusCode < 300 ? undefined : `the receiver responded with ${statusCode}`
  } catch (error) {
    if (late.signal.aborted) return `the receiver did not respond within ${webhookTimeoutMs / 1_000} s`
    return `the receiver cannot be reached: ${signal?.aborted ? 'ABORT_ERR' : (codeOf(error) ?? 'an unknown error')}`
  } finally {
    cancel()
  }
}

const systemLookupMs = 2_000

/**
 * The DNS lookup for the alert webhook. It queries DNS directly if the system's lookup is slow: that needs one of libuv's
 * threads, and a hung disk can block them all just when the alert about it must be sent.
 */
function lookupWithFallback(clock: Clock): LookupFunction {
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
