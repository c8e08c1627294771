/** Orders one certificate (RFC 8555 §7.4): a wildcard with the challenge dns-01, any other host with http-01. */
import { generateKeyPairSync } from 'node:crypto'
import type { Client, Order } from 'acme-client'
import { type AcmeOptions, isWildcard } from '../../model/traffic/http-route.js'
import { RateLimitError, type TransportDeps, withTransport } from './acme-transport.js'

/** An order that the authority has accepted. It counts against the few certificates that a name may get in a week. */
export interface FinalizedOrder {
  readonly order: Order
  /** PEM. */
  readonly key: string
}

export interface OrderDeps extends AcmeOptions, TransportDeps {
  /** PEM. */
  readonly accountKey: string
  /** An earlier order whose certificate could not be fetched. It takes the place of a new one. */
  readonly unfetched: FinalizedOrder | undefined
  /** Receives the order once the authority has accepted it, and undefined if it turns out to be invalid. */
  finalized(order: FinalizedOrder | undefined): void
  /** Resolves when the nodes, or the name servers, answer the challenge. */
  publish(token: string, keyAuthorization: string): Promise<void>
  /** Waits before the next poll. Rejects once the order is given up. */
  pause(): Promise<void>
}

/** Let's Encrypt reads from replicas, which may not have a new order or certificate yet. */
const readAttempts = 15

export function newKey(): string {
  return String(generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ type: 'pkcs8', format: 'pem' }))
}

/** Returns the chain and its key as PEM. */
export async function orderCertificate(host: string, deps: OrderDeps): Promise<string> {
  const acme = await load()
  return await withTransport(acme.axios, deps, () => placeOrder(acme, host, deps))
}

async function placeOrder(acme: typeof import('acme-client'), host: string, deps: OrderDeps): Promise<string> {
  const { directory: directoryUrl, accountKey, externalAccount: external } = deps
  const binding = external && { externalAccountBinding: { kid: external.keyId, hmacKey: external.hmacKey } }
  const client = new acme.Client({ directoryUrl, accountKey, ...binding })
  const wanted = isWildcard(host) ? 'dns-01' : 'http-01'
  const account = { termsOfServiceAgreed: true, ...(deps.email && { contact: [`mailto:${deps.email}`] }) }
  // For a known key the library would send an update of the account, and an authority may refuse an empty update.
  await client.createAccount({ onlyReturnExisting: true }).catch(() => client.createAccount(account))
  if (deps.unfetched !== undefined) return await fetchCertificate(client, deps.unfetched, deps)
  const order = await client.createOrder({ identifiers: [{ type: 'dns', value: host }] })
  for (const { status, challenges } of await readPatiently(deps, () => client.getAuthorizations(order))) {
    if (status === 'valid') continue
    const challenge = challenges.find(({ type }) => type === wanted)
    if (challenge === undefined) throw new Error(`the authority offers no ${wanted} challenge`)
    await deps.publish(challenge.token, await client.getChallengeKeyAuthorization(challenge))
    await client.completeChallenge(challenge)
  }
  const [key, request] = await acme.crypto.createCsr({ altNames: [host] }, newKey())
  await client.finalizeOrder(await waitForStatus('ready', client, order, deps), request)
  const finalized = { order, key: String(key) }
  deps.finalized(finalized)
  return await fetchCertificate(client, finalized, deps)
}

async function fetchCertificate(client: Client, { order, key }: FinalizedOrder, deps: OrderDeps): Promise<string> {
  const valid = await waitForStatus('valid', client, order, deps)
  return `${await readPatiently(deps, () => client.getCertificate(valid))}\n${key}`
}

async function readPatiently<T>(deps: OrderDeps, read: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++, await deps.pause()) {
    try {
      return await read()
    } catch (error) {
      if (attempt === readAttempts || error instanceof RateLimitError) throw error
    }
  }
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
    const latest = await readPatiently(deps, () => client.getOrder(order))
    if (latest.status === status) return latest
    if (latest.status !== 'invalid') continue
    deps.finalized(undefined)
    const challenges = (await client.getAuthorizations(order)).flatMap((each) => each.challenges)
    const error: { detail?: string } | undefined = challenges.find((each) => each.error)?.error ?? latest.error
    throw new Error(`the authority refused the order: ${error?.detail ?? 'it gave no reason'}`)
  }
}
