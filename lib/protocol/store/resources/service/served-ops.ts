/**
 * Updates `Service.served` with every service write, so that exactly one service serves each address (an HTTP route or a port)
 * while it passes between services. Every manager applies this, from feature level 7. Pure.
 *
 * An address is `waiting` if the service declares it but another still serves it, `yielded` if a successor has taken it, and
 * `held` if the service has dropped it but serves it until a successor takes over. An interim certificate is what a host uses
 * until ACME has issued its new one.
 */

import { isDeepStrictEqual } from 'node:util'
import { array, optional, string } from '../../../../base/wire/decode.js'
import { supports } from '../../../../model/capabilities.js'
import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import { haveSameProgram } from '../../../../model/spec/spec-change.js'
import { acmeSecretName, RouteIndex, routeKey } from '../../../../model/traffic/http-route.js'
import type { AddressHandover, AwaitedAddress, InterimCertificate, ServedOverrides } from '../../../../model/traffic/served.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import type { StoreView } from '../../view.js'
import type { OwnedRoute } from './http-routes.js'
import {
  addressesClash,
  addressesOf,
  addressesOfOtherServices,
  displacedBy,
  isServed,
  type OwnedAddress,
  ownedAddresses,
  pendingSwitches,
  relatedAddresses,
  routesAmong,
  type ServiceAddress,
} from './served-addresses.js'

export const servedOps = {
  /** Gives the service the addresses that it waits for, by default all. A port that the owner's tasks bind stays with them. */
  'routes.switch': operation({ fields: { id: string, addresses: optional(array(string)) } }, (draft, { id, addresses }) => {
    const service = draft.tables.service(id)
    if (service?.served?.waiting === undefined) return
    const bound = addressesOfOtherServices(draft.tables, id).filter(({ proxied }) => proxied === undefined)
    const taken = ownedAddresses(draft.tables, service).filter(
      (each) => each.state === 'waiting' && (addresses?.includes(each.key) ?? true) && !clashesWith(bound, each),
    )
    writeServed(draft, id, {
      waiting: service.served.waiting.filter(({ address }) => !taken.some(({ key }) => key === address)),
    })
    takeFromOthers(draft, id, taken)
    settleServed(draft)
  }),
  /** Stops serving the held addresses that no successor waits for. */
  'routes.release': operation({ fields: { id: string } }, (draft, { id }) => {
    const service = draft.tables.service(id)
    if (service?.served?.held === undefined) return
    const wanted = addressesOfOtherServices(draft.tables, id).filter(({ state }) => state === 'waiting')
    const held = ownedAddresses(draft.tables, service).filter((each) => each.state === 'held' && clashesWith(wanted, each))
    writeServed(draft, id, { held: held.flatMap(({ proxied }) => proxied ?? []) })
    settleServed(draft)
  }),
  /** The host has a valid ACME certificate, which replaces the interim one. */
  'routes.certified': operation({ fields: { host: string } }, (draft, { host }) => {
    for (const { id, served } of [...draft.tables.services()])
      if (served?.certificates) writeServed(draft, id, { certificates: served.certificates.filter((each) => each.host !== host) })
  }),
}

interface ServiceWrite {
  readonly id: string
  readonly resolved: ResolvedServiceSpec
  /**
   * Set if the write may take over addresses from another service of its stack. `keeps` lists the dropped addresses that it holds
   * for a successor.
   */
  readonly handover: AddressHandover | undefined
  readonly isRollback: boolean
}

/** Runs `write`, which stores the spec, and records which of its addresses the service serves from now on. */
export function writeAndUpdateServed(draft: StoreDraft, change: ServiceWrite, write: () => void): void {
  const { tables } = draft
  const { id, resolved } = change
  const was = tables.service(id)
  const hasAddresses = (resolved.ports ?? was?.served ?? tables.spec(id, was?.specVersion ?? 0)?.ports) !== undefined
  const served = hasAddresses && supports(tables.cluster, 'servedRoutes') ? servedAfter(tables, change) : undefined
  write()
  if (served === undefined) return
  writeServed(draft, id, served)
  /** Ports that tasks bind on their nodes (not `proxied`) cannot wait for a switch, so the service takes them at once. */
  takeFromOthers(
    draft,
    id,
    addressesOf(resolved).filter(({ proxied }) => proxied === undefined),
  )
  settleServed(draft)
}

/**
 * Lets a service serve a declared address as soon as no other service does. Waiting successors take precedence over former
 * owners.
 */
export function settleServed(draft: StoreDraft): void {
  const { tables } = draft
  for (const service of [...tables.services()]) {
    if (service.served?.waiting === undefined) continue
    const pending = new Set(pendingSwitches(tables, service).map(({ address }) => address))
    writeServed(draft, service.id, { waiting: service.served.waiting.filter(({ address }) => pending.has(address)) })
  }
  for (const service of [...tables.services()]) {
    if (service.served?.yielded === undefined) continue
    const served = addressesOfOtherServices(tables, service.id).filter(isServed)
    const yielded = ownedAddresses(tables, service).filter((each) => each.state === 'yielded' && clashesWith(served, each))
    writeServed(draft, service.id, { yielded: yielded.map(({ key }) => key) })
  }
}

/** Reads the tables as they are before the write. */
function servedAfter(view: StoreView, { id, resolved, handover, isRollback }: ServiceWrite): Required<ServedOverrides> {
  const was = view.service(id)
  const old = was && view.spec(id, was.specVersion)
  const [before, declared] = [was ? ownedAddresses(view, was) : [], addressesOf(resolved)]
  const others = relatedAddresses(view, id, resolved)
  const index = new RouteIndex(routesAmong([...before, ...others].filter(isServed)))
  const startsTasks = old === undefined || !haveSameProgram(old, resolved)
  const waiting: AwaitedAddress[] = []
  const yielded: string[] = []
  for (const address of declared) {
    const { key, proxied } = address
    if (proxied === undefined) continue
    const state = before.find((each) => each.key === key)?.state
    const rival = others.find((other) => isServed(other) && addressesClash(address, other))
    // An address that was waiting keeps waiting. If a rival serves it, the service waits for it only in a handover or if the
    // rival merely holds it. A new route with new tasks also waits while another service's wider route serves its path.
    if (state === 'waiting') waiting.push(...(was?.served?.waiting?.filter((each) => each.address === key) ?? []))
    else if (rival?.state === 'serving' && handover === undefined) yielded.push(key)
    else if (rival !== undefined) waiting.push({ address: key, from: rival.key })
    else if (state === undefined && startsTasks && proxied.route !== undefined && proxied.route.redirectTo === undefined) {
      const wider = displacedBy(index, proxied.route).find((route) => route.service.id !== id && isServing(view, route))
      if (wider !== undefined) waiting.push({ address: key, from: routeKey(wider) })
    }
  }

  const [wanted, returning] = [
    others.filter(({ state }) => state === 'waiting'),
    others.filter(({ state }) => state === 'yielded'),
  ]
  // Scaling or rolling back does not release an address that is already held.
  const keepsHeld = isRollback || (!handover && isDeepStrictEqual([old?.routes, old?.ports], [resolved.routes, resolved.ports]))
  // Hold a dropped address if a successor waits for it or will follow, unless a former owner takes it back.
  const held = before
    .filter((each) => isServed(each) && !clashesWith(declared, each) && !clashesWith(returning, each))
    .filter((each) => clashesWith(wanted, each) || handover?.keeps.includes(each.key) || (each.state === 'held' && keepsHeld))
    .flatMap(({ proxied }) => proxied ?? [])

  const routes = [...(resolved.routes ?? []), ...held.flatMap(({ route }) => route ?? [])]
  const hosts = new Set(routes.flatMap(({ host, tls }) => (tls === 'acme' ? host : [])))
  const certificates = [...hosts].flatMap(
    (host) => interimOf(was, host) ?? interimCertificate(view, host, index.ofHost(host), resolved.task.namespace) ?? [],
  )
  return { waiting, yielded, held, certificates }
}

/** False for a route whose service has not started yet, as in a stack's first deploy. Such a route has no traffic to preserve. */
function isServing(view: StoreView, { service, redirectTo }: OwnedRoute): boolean {
  const hasRun = service.provenVersion !== undefined || service.kept?.some(({ verdict }) => verdict === 'good') === true
  return redirectTo !== undefined || hasRun || view.runningOfService(service.id).size > 0
}

function interimOf(service: Service | undefined, host: string): InterimCertificate | undefined {
  return service?.served?.certificates?.find((each) => each.host === host)
}

/**
 * Chooses how the host is served until ACME has issued its certificate: with the certificate of the route `source`, or over plain
 * HTTP if the result has no `source`.
 * @param routes Those that serve the host before the write, the most specific first.
 */
function interimCertificate(
  view: StoreView,
  host: string,
  routes: readonly OwnedRoute[],
  namespace: string | undefined,
): InterimCertificate | undefined {
  // A service may not keep another namespace's certificate, and a catch-all route does not count as an existing site of this
  // host.
  const own = routes.filter(({ service }) => service.namespace === namespace)
  for (const { host: from, tls, service } of own) {
    if (tls === undefined) continue
    if (tls === 'acme' && from === host) return interimOf(service, host)
    if (tls !== 'acme' || view.secretByName(acmeSecretName(from)) !== undefined) return { host, source: { host: from, tls } }
  }
  const isPlain = routes.every((route) => route.tls === undefined || route.host === '*')
  return isPlain && own.some((route) => route.host !== '*' && isServing(view, route)) ? { host } : undefined
}

function takeFromOthers(draft: StoreDraft, id: string, taken: readonly ServiceAddress[]): void {
  if (taken.length === 0) return
  for (const { service, state, key, proxied } of addressesOfOtherServices(draft.tables, id).filter((each) =>
    clashesWith(taken, each),
  )) {
    const { held = [], yielded = [] } = draft.tables.service(service.id)?.served ?? {}
    if (state === 'held') writeServed(draft, service.id, { held: held.filter((each) => each !== proxied) })
    if (state === 'serving') writeServed(draft, service.id, { yielded: [...yielded, key] })
  }
}

function clashesWith(some: readonly ServiceAddress[], address: OwnedAddress): boolean {
  return some.some((other) => addressesClash(address, other))
}

/** Keeps the service's version, so that a switch never conflicts with an operator's update. */
function writeServed(draft: StoreDraft, id: string, change: ServedOverrides): void {
  const { served: was = {}, ...service } = draft.tables.service(id) as Service
  const lists = Object.entries({ ...was, ...change }).filter(([, list]) => list.length > 0)
  const served: ServedOverrides = Object.fromEntries(lists)
  if (!isDeepStrictEqual(was, served))
    draft.write({ kind: 'service', key: id, record: lists.length === 0 ? service : { ...service, served } })
}
