/** Orders one certificate (RFC 8555 §7.4): a wildcard with the challenge dns-01, any other host with http-01. */
import { generateKeyPairSync } from 'node:crypto'
import type { Client, Order } from 'acme-client'
import { type AcmeOptions, isWildcard } from '../../model/traffic/http-route.js'

export interface OrderDeps extends AcmeOptions {
  /** PEM. */
  readonly accountKey: string
  readonly signal: AbortSignal
  /** Resolves when the nodes, or the name servers, answer the challenge. */
  publish(token: string, keyAuthorization: string): Promise<void>
  /** Receives the `Retry-After` header of each response with status 429 or 503 (RFC 8555 §6.6). */
  limited(retryAfter: unknown): void
  /** Waits before the next poll. Rejects once the order is given up. */
  pause(): Promise<void>
}

export function newKey(): string {
  return String(generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ type: 'pkcs8', format: 'pem' }))
}

/** Returns the chain and its key as PEM. */
export async function orderCertificate(host: string, deps: OrderDeps): Promise<string> {
  const acme = await load()
  const { origin } = new URL(deps.directory)
  // The library would repeat failed requests on timers that cannot be cancelled. The controller repeats the whole order instead.
  const settings = { signal: deps.signal, retryAttempt: Number.POSITIVE_INFINITY }
  const { request, response } = acme.axios.interceptors
  let limit: Error | undefined
  const hook = request.use((config) => {
    if (!config.url?.startsWith(origin)) return config
    if (limit !== undefined) throw limit // no request follows a rate limit
    return Object.assign(config, settings)
  })
  const listener = response.use((response) => {
    if (response.config.signal === deps.signal && (response.status === 429 || response.status === 503)) {
      deps.limited(response.headers['retry-after'])
      const detail: unknown = response.data?.detail
      limit = new Error(
        `the authority responded with status ${response.status}${typeof detail === 'string' ? `: ${detail}` : ''}`,
      )
    }
    return response
  })
  try {
    return await placeOrder(acme, host, deps)
  } catch (cause) {
    if (limit !== undefined) throw limit
    if (!(cause instanceof TypeError)) throw cause
    // acme-client 5 fails like this when no response arrives.
    throw new Error(`${deps.directory} cannot be reached, or its TLS certificate is not trusted`, { cause })
  } finally {
    request.eject(hook)
    response.eject(listener)
  }
}

async function placeOrder(acme: typeof import('acme-client'), host: string, deps: OrderDeps): Promise<string> {
  const { directory: directoryUrl, accountKey, externalAccount: external } = deps
  const binding = external && { externalAccountBinding: { kid: external.keyId, hmacKey: external.hmacKey } }
  const client = new acme.Client({ directoryUrl, accountKey, ...binding })
  const wanted = isWildcard(host) ? 'dns-01' : 'http-01'
  const account = { termsOfServiceAgreed: true, ...(deps.email && { contact: [`mailto:${deps.email}`] }) }
  // For a known key the library would send an update of the account, and an authority may refuse an empty update.
  await client.createAccount({ onlyReturnExisting: true }).catch(() => client.createAccount(account))
  const order = await client.createOrder({ identifiers: [{ type: 'dns', value: host }] })
  for (const { status, challenges } of await client.getAuthorizations(order)) {
    if (status === 'valid') continue
    const challenge = challenges.find(({ type }) => type === wanted)
    if (challenge === undefined) throw new Error(`the authority offers no ${wanted} challenge`)
    await deps.publish(challenge.token, await client.getChallengeKeyAuthorization(challenge))
    await client.completeChallenge(challenge)
  }
  const [key, request] = await acme.crypto.createCsr({ altNames: [host] }, newKey())
  await client.finalizeOrder(await waitForStatus('ready', client, order, deps), request)
  return `${await client.getCertificate(await waitForStatus('valid', client, order, deps))}\n${String(key)}`
}

async function load(): Promise<typeof import('acme-client')> {
  const name = 'acme-client' // a variable keeps bundlers from requiring the optional package
  try {
    return (await import(name)).default
  } catch (cause) {
    throw new Error('ACME needs the package acme-client on every manager; run `npm install acme-client`', { cause })
  }
}

/**
 * Polls the order until it has this status. The library's own polling cannot be cancelled, and would keep a stopped peer's
 * process alive.
 */
async function waitForStatus(status: Order['status'], client: Client, order: Order, deps: OrderDeps): Promise<Order> {
  for (; ; await deps.pause()) {
    const latest = await client.getOrder(order)
    if (latest.status === status) return latest
    if (latest.status !== 'invalid') continue
    const challenges = (await client.getAuthorizations(order)).flatMap((each) => each.challenges)
    const error: { detail?: string } | undefined = challenges.find((each) => each.error)?.error ?? latest.error
    throw new Error(`the authority refused the order: ${error?.detail ?? 'it gave no reason'}`)
  }
}
