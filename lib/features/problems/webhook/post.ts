/** Sends one message to the webhook. */

import { createHmac } from 'node:crypto'
import type { Clock } from '../../../base/clock.js'
import { releaseVersion } from '../../../base/version.js'
import type { WebhookSpec } from '../../../protocol/contract/insight/problems.js'
import { lookupWithFallback } from './lookup.js'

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
  const { request } = await (new URL(url).protocol === 'https:' ? import('node:https') : import('node:http'))
  const headers = {
    'content-type': 'application/json',
    'content-length': Buffer.byteLength(body),
    'user-agent': `skein/${releaseVersion}`,
    ...(secret !== undefined && { 'x-skein-signature': `sha256=${createHmac('sha256', secret).update(body).digest('hex')}` }),
  }
  return await new Promise<string | undefined>((resolve, reject) => {
    const sent = request(url, {
      method: 'POST',
      headers,
      agent: false,
      lookup: lookupWithFallback(clock),
      ...(signal && { signal }),
    })
    const end = (failure: string | undefined): void => {
      cancel()
      sent.destroy()
      resolve(failure)
    }
    const cancel = clock.after(webhookTimeoutMs, () => end(`the receiver did not respond within ${webhookTimeoutMs / 1_000} s`))
    sent.on('response', ({ statusCode = 0 }) =>
      end(statusCode >= 200 && statusCode < 300 ? undefined : `the receiver responded with ${statusCode}`),
    )
    sent.on('error', (error) => {
      cancel()
      reject(error)
    })
    sent.end(body)
  }).catch(({ code = 'an unknown error' }: NodeJS.ErrnoException) => `the receiver cannot be reached: ${code}`)
}
