import { abortable } from '../../base/async/abort.js'
import { hourMs } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import { pause } from '../../base/pause.js'
import type { Random } from '../../base/random.js'
import {
  type ControllerDeps,
  type ControllerLoop,
  controllerLoop,
  type NextRound,
} from '../../control/manager/controllers/controller.js'
import { listProblems, type NodeProxies } from '../../control/manager/proxies.js'
import { supports } from '../../model/capabilities.js'
import { type AcmeOptions, acmeSecretName, isWildcard } from '../../model/traffic/http-route.js'
import type { Op } from '../../protocol/store/command.js'
import { isRehearsal } from '../../protocol/store/resources/cluster/rebuild.js'
import { quotaOf } from '../../protocol/store/resources/namespace/quotas.js'
import { allRoutes } from '../../protocol/store/resources/service/http-routes.js'
import { acmeDirectoryLabel } from '../../protocol/store/resources/service/mounted-certificates.js'
import { type ServedRoute, servedRoutes } from '../../protocol/store/resources/service/served-routes.js'
import { evaluateChallenge } from './acme-challenge.js'
import { type FinalizedOrder, newKey, type OrderDeps, orderCertificate } from './acme-order.js'
import { pauseAfter, retryAfterMs } from './acme-retry.js'
import { readValidity, renewalMs } from './certificates.js'
import { challengeRecord, type DnsRecord, runDnsCommand } from './dns-command.js'
import { AcmeOrderBudget } from './order-budget.js'

export interface AcmeDeps extends ControllerDeps {
  readonly acme?: AcmeOptions | undefined
  /** This manager's id. */
  readonly node: string
  readonly proxies: NodeProxies
  readonly random: Random
  /** Encrypts the value of the secret with this id. `open` decrypts a stored one. */
  seal(id: string, data: Uint8Array): Uint8Array
  open(id: string): Uint8Array | undefined
  /** Called after an order has failed. */
  failed(): void
}

interface Failure {
  /** Failed orders in a row. */
  readonly count: number
  readonly reason: string
  readonly retryAtMs: number
  /** The authority's `Retry-After`, which no deploy shortens. */
  readonly notBeforeMs: number
  /** The spec versions of the services that route this host, at the time of the failure. */
  readonly versions: string
  /** The next attempt fetches this order's certificate instead of ordering another. */
  readonly unfetched: FinalizedOrder | undefined
}

const orderMs = 120_000
const dnsDefaults = { timeoutMs: 120_000, waitMs: 30_000 }
/**
 * Identifies the secret that stores the DNS record of the order in progress, so that a later leader can remove a leftover record.
 */
const recordSubject = 'dns-01 record'
const pollMs = 1_000
/** With the backoff, this many attempts take almost two hours. The certificate then counts as lost. */
const fetchAttempts = 6
const quotaPollMs = 60_000

/**
 * Orders and renews the TLS certificates of routes through ACME, and stores them as secrets. Only the leader runs it, so each
 * host name is ordered once.
 */
export class AcmeController {
  readonly loop: ControllerLoop
  readonly #deps: AcmeDeps
  readonly #failures = new Map<string, Failure>()
  /** The hosts that are due but whose namespace has used up its order quota, each with that namespace. */
  readonly #overQuotaHosts = new Map<string, string>()
  /** The hosts whose renewal a user has asked for. */
  readonly #requested = new Set<string>()
  /** The hosts whose certificate's authority this leader has checked. */
  readonly #checked = new Set<string>()
  #ordering: string | undefined
  readonly #budget = new AcmeOrderBudget()

  constructor(deps: AcmeDeps) {
    this.#deps = deps
    this.loop = controllerLoop(deps, {
      name: 'acme',
      wakeOn: (change) =>
        change.kind === 'cluster' ||
        (change.kind === 'service' && change.type === 'set' && change.object.spec.routes !== undefined),
      gatherMs: 0,
      round: () => this.#round(),
    })
  }

  /** Why the last order for the host failed. */
  failureOf(host: string): string | undefined {
    const namespace = this.#overQuotaHosts.get(host)
    return namespace === undefined ? this.#failures.get(host)?.reason : quotaMessage(namespace)
  }

  isRenewing(host: string): boolean {
    return this.#requested.has(host) || this.#ordering === host
  }

  /** Orders the host's certificate in the next round, even if it is not due. Returns the reason if that is not possible. */
  renew(host: string): string | undefined {
    if (this.isRenewing(host)) return undefined
    if (isRehearsal(this.#deps.store.view())) return 'ACME is paused during the test restore'
    const [nowMs, namespace] = [this.#deps.clock.wallMs(), this.#hosts().get(host)]
    const { notBeforeMs = 0 } = this.#failures.get(host) ?? {}
    if (notBeforeMs > nowMs) return `the certificate authority accepts no orders before ${new Date(notBeforeMs).toISOString()}`
    if (namespace !== undefined && this.#allowedMs(namespace) > nowMs) return quotaMessage(namespace)
    const lack = missingOptionMessage(this.#deps.acme, host)
    if (lack !== undefined) return lack
    this.#requested.add(host)
    this.loop.wake()
    return undefined
  }

  async #round(): Promise<NextRound> {
    const { clock, store } = this.#deps
    if (isRehearsal(store.view())) return undefined
    await this.loop.submit(this.#interimEnds())
    const hosts = this.#hosts()
    for (const host of this.#failures.keys()) if (!hosts.has(host)) this.#failures.delete(host)
    for (const host of this.#requested) if (!hosts.has(host)) this.#requested.delete(host)
    for (const host of hosts.keys()) this.#warnOfOtherAuthority(host)
    await this.#removeRecord()
    // An order may take minutes, so a namespace gets one in each round.
    const served = new Set<string>()
    for (const [host, namespace] of hosts) {
      if (this.loop.signal.aborted || (namespace !== undefined && served.has(namespace))) continue
      if (Math.max(this.#dueMs(host), this.#allowedMs(namespace)) > clock.wallMs()) continue
      if (namespace !== undefined) this.#budget.record(namespace, clock.wallMs())
      if (namespace !== undefined) served.add(namespace)
      this.#ordering = host
      await this.#renew(host)
      this.#ordering = undefined
      this.#requested.delete(host)
      await this.#removeRecord()
    }
    return { againMs: Math.max(pollMs, this.#planNext() - clock.wallMs()) }
  }

  /**
   * Warns if the certificate came from another authority than the configured one. Browsers reject a staging authority's
   * certificate, which would otherwise stay for two months.
   */
  #warnOfOtherAuthority(host: string): void {
    const { store, acme, clock, logger } = this.#deps
    if (acme === undefined || this.#checked.has(host)) return
    this.#checked.add(host)
    const issuer = store.view().secretByName(acmeSecretName(host))?.labels[acmeDirectoryLabel]
    if (!issuer || issuer === acme.directory || this.#dueMs(host) <= clock.wallMs()) return
    logger.warn(
      {},
      `${host} keeps its certificate from ${issuer} until it is due; to replace it now, run skein certificate renew ${host}`,
    )
  }

  /**
   * Ends the interim state of the hosts that already have a valid ACME certificate. A host that returns to ACME may still have
   * one, and then needs no order.
   */
  #interimEnds(): readonly Op[] {
    return [...this.#interimHosts()]
      .filter((host) => (readValidity(this.#read(host))?.toMs ?? 0) > this.#deps.clock.wallMs())
      .map((host) => ({ op: 'routes.certified', host }))
  }

  /** The hosts that keep their old certificate, or stay on HTTP, until ACME has issued one. */
  #interimHosts(): ReadonlySet<string> {
    const services = [...this.#deps.store.view().services()]
    return new Set(services.flatMap(({ served }) => served?.certificates?.map(({ host }) => host) ?? []))
  }

  /** Returns when the next order can begin, at the latest in an hour, and records which hosts wait for a budget. */
  #planNext(): number {
    const nowMs = this.#deps.clock.wallMs()
    let nextMs = nowMs + hourMs
    this.#overQuotaHosts.clear()
    for (const [host, namespace] of this.#hosts()) {
      const [dueMs, allowedMs] = [this.#dueMs(host), this.#allowedMs(namespace)]
      if (namespace !== undefined && dueMs <= nowMs && allowedMs > nowMs) this.#overQuotaHosts.set(host, namespace)
      nextMs = Math.min(nextMs, Math.max(dueMs, allowedMs))
    }
    // The admin may raise a quota at any time.
    return this.#overQuotaHosts.size > 0 ? Math.min(nextMs, nowMs + quotaPollMs) : nextMs
  }

  #allowedMs(namespace: string | undefined): number {
    const limit = quotaOf(this.#deps.store.view(), namespace, 'acmeOrders')
    return namespace === undefined || limit === undefined ? 0 : this.#budget.nextMs(namespace, limit)
  }

  /** The hosts of all routes that use ACME, each with its namespace, which is undefined for `default`. */
  #hosts(): ReadonlyMap<string, string | undefined> {
    const routes = allRoutes(this.#deps.store.view()).filter(({ tls }) => tls === 'acme')
    return new Map(routes.map(({ host, service }) => [host, service.namespace]))
  }

  /**
   * When to order next. A new version of the service ends the backoff, so that a user who has fixed the cause need not wait for a
   * day.
   */
  #dueMs(host: string): number {
    const failure = this.#failures.get(host)
    if (this.#requested.has(host)) return 0
    if (failure === undefined) return renewalMs(this.#read(host))
    return Math.max(failure.notBeforeMs, failure.versions === this.#versionsOf(host) ? failure.retryAtMs : 0)
  }

  #versionsOf(host: string): string {
    const routes = allRoutes(this.#deps.store.view()).filter((route) => route.host === host && route.tls === 'acme')
    return routes.map(({ service }) => `${service.id} ${service.specVersion}`).join()
  }

  async #renew(host: string): Promise<void> {
    const { clock, logger, acme } = this.#deps
    const { dnsTimeoutMs = dnsDefaults.timeoutMs, dnsWaitMs = dnsDefaults.waitMs } = acme ?? {}
    const limitMs = orderMs + (isWildcard(host) ? dnsTimeoutMs + dnsWaitMs : 0)
    const overdue = new AbortController()
    const cancel = clock.after(limitMs, () => overdue.abort())
    const signal = AbortSignal.any([overdue.signal, this.loop.signal])
    const versions = this.#versionsOf(host)
    let notBeforeMs = 0
    const limited = (retryAfter: unknown): void => {
      notBeforeMs = Math.max(notBeforeMs, clock.wallMs() + retryAfterMs(retryAfter, clock.wallMs()))
    }
    let { unfetched } = this.#failures.get(host) ?? {}
    const finalized: OrderDeps['finalized'] = (order) => {
      unfetched = order
    }
    try {
      const pem = await abortable(this.#order(host, { signal, limited, unfetched, finalized }), signal, 'order')
      await this.#write(host, pem)
      unfetched = undefined
      if (renewalMs(pem) <= clock.wallMs()) throw new Error('the new certificate is due for renewal already; check the clock')
      this.#failures.delete(host)
      logger.info({ host }, 'received a certificate')
    } catch (error) {
      const count = (this.#failures.get(host)?.count ?? 0) + 1
      const reason = overdue.signal.aborted ? `the order took longer than ${limitMs / 1000} s` : messageOf(error)
      const retryAtMs = Math.max(notBeforeMs, clock.wallMs() + pauseAfter(count))
      if (count % fetchAttempts === 0) unfetched = undefined
      this.#failures.set(host, { count, reason, retryAtMs, notBeforeMs, versions, unfetched })
      if (this.loop.signal.aborted) return
      logger.warn({ host, retryAt: new Date(retryAtMs).toISOString(), error: reason }, 'could not get a certificate')
      this.#deps.failed()
    } finally {
      cancel()
    }
  }

  async #order(host: string, attempt: Pick<OrderDeps, 'signal' | 'limited' | 'unfetched' | 'finalized'>): Promise<string> {
    const { signal } = attempt
    const { acme, clock, proxies } = this.#deps
    const lack = missingOptionMessage(acme, host)
    if (acme === undefined || lack !== undefined) throw new Error(lack)
    const stored = this.#read(acme.directory)
    const accountKey = stored ?? newKey()
    if (stored === undefined) await this.#write(acme.directory, accountKey)
    const wait = (): Promise<void> => pause(clock, pollMs, signal).then(() => signal.throwIfAborted())
    // The authority may ask any node, and a node may not have received the route yet.
    const publish = async (token: string, answer: string): Promise<void> => {
      signal.throwIfAborted()
      if (isWildcard(host)) return await this.#addRecord(challengeRecord(host, answer), signal)
      for (let round = 1; ; round++, await wait()) {
        const responses = await proxies.callAll({ type: 'challenge', host, token, answer })
        const decision = evaluateChallenge(responses, this.#deps.node, round)
        if (decision === 'published') return
        if (decision === 'failed') throw new Error(`no node can answer the challenge: ${listProblems(responses)}`)
      }
    }
    return await orderCertificate(host, { ...acme, ...attempt, accountKey, publish, pause: wait })
  }

  async #addRecord(record: DnsRecord, signal: AbortSignal): Promise<void> {
    await this.#write(recordSubject, `${record.name} ${record.value}`)
    await this.#runDnsCommand('present', record, signal)
    await pause(this.#deps.clock, this.#deps.acme?.dnsWaitMs ?? dnsDefaults.waitMs, signal)
    signal.throwIfAborted()
  }

  /** A leader that stops leaves the record to the next leader, whose order may need the same value. */
  async #removeRecord(): Promise<void> {
    const { store, acme, logger } = this.#deps
    const { signal } = this.loop
    const secret = store.view().secretByName(acmeSecretName(recordSubject))
    if (secret === undefined || acme?.dnsCommand === undefined) return
    // A user with the right to create secrets can write this one too. The command therefore gets only a well-formed challenge.
    const [, name, value] = /^(_acme-challenge\.[-\w.]+) ([-\w]+)$/.exec(this.#read(recordSubject) ?? '') ?? []
    try {
      // The command has logged its failure. Repeating it would hold up every later order.
      if (name && value) await this.#runDnsCommand('cleanup', { name, value }, signal).catch(() => undefined)
      if (!signal.aborted) await store.submit([{ op: 'secret.remove', id: secret.id }], { by: 'acme', signal })
    } catch (error) {
      logger.debug({ error: messageOf(error) }, 'the note of a DNS record could not be removed')
    }
  }

  #runDnsCommand(action: 'present' | 'cleanup', record: DnsRecord, signal: AbortSignal): Promise<void> {
    const { acme, clock, logger } = this.#deps
    const { dnsCommand: command = [], dnsTimeoutMs: timeoutMs = dnsDefaults.timeoutMs } = acme ?? {}
    return runDnsCommand(action, record, { command, timeoutMs, clock, logger, signal })
  }

  /** Reads the secret for a subject: a host's certificate, the account key of a directory URL, or the pending DNS record. */
  #read(subject: string): string | undefined {
    const secret = this.#deps.store.view().secretByName(acmeSecretName(subject))
    const value = secret && this.#deps.open(secret.id)
    return value && new TextDecoder().decode(value)
  }

  async #write(subject: string, pem: string): Promise<void> {
    const { store, random, seal, acme } = this.#deps
    const id = makeId(random)
    const name = acmeSecretName(subject)
    const labels = { [acmeDirectoryLabel]: acme?.directory ?? '' }
    const old = store.view().secretByName(name)
    const routes: readonly ServedRoute[] = [...allRoutes(store.view()), ...servedRoutes(store.view())]
    const users = new Set(
      routes.flatMap(({ host, certificate, service }) => ([host, certificate?.host].includes(subject) ? service.id : [])),
    )
    const ops: Op[] = []
    if (old !== undefined && supports(store.view().cluster, 'mountedCertificates')) {
      ops.push({ op: 'secret.renew', id: old.id, labels, sealed: seal(old.id, Buffer.from(pem)) })
    } else {
      if (old !== undefined) ops.push({ op: 'secret.remove', id: old.id })
      ops.push({ op: 'secret.create', id, name, labels, sealed: seal(id, Buffer.from(pem)) })
    }
    for (const user of users) ops.push({ op: 'service.certified', id: user })
    if (this.#interimHosts().has(subject)) ops.push({ op: 'routes.certified', host: subject })
    await store.submit(ops, { by: 'acme', signal: this.loop.signal })
  }
}

/** Returns a message if this manager lacks an option that it needs to order the host's certificate. */
function missingOptionMessage(acme: AcmeOptions | undefined, host: string): string | undefined {
  if (acme === undefined) return 'no authority is set; start every manager with --acme-directory, or the option acme'
  if (!isWildcard(host) || acme.dnsCommand !== undefined) return undefined
  return 'a wildcard needs a DNS command, and the leader has none; start every manager with --acme-dns-command, or the option acme.dnsCommand'
}

function quotaMessage(namespace: string): string {
  return `namespace ${namespace} has used its quota acmeOrders for these three hours; wait, or ask the cluster's admin to raise it`
}
