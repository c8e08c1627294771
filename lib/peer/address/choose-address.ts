import { isIP } from 'node:net'
import { formatHostPort, parseHostPort } from '../../base/host-port.js'
import { addressToAdvertise, type InterfaceAddress, parseAddress } from '../../overlay/transport/index.js'

/** Where a peer that listens everywhere can be found, as far as its machine's interfaces tell. */
export type Finding =
  | { readonly state: 'found'; readonly address: string }
  /** No interface has an address that others could dial. */
  | { readonly state: 'nowhere' }
  /** The address is gone, and which of the others leads to these hosts is for the routes to say. */
  | { readonly state: 'asks-routes'; readonly to: readonly string[] }

export type Verdict = { readonly type: 'moved'; readonly address: string } | { readonly type: 'lost' }

/** Of an interface that asked for an address and got no answer. */
const unanswered = /^(169\.254\.|fe80:)/i
const loopback = /^(127\.|::1$)/

/**
 * The address others were told stands while the machine has it, whatever else comes. Once it is gone the next one is not just any
 * that is left: that may be a bridge to this machine's own containers. And when it is back it counts again: what stood in for it may be
 * closed to others.
 * @param home what others were told at the start
 * @param told what they were told last
 * @param bound where the peer listens: a wildcard and its port
 * @param others addresses of those it is to be reached by
 */
export function findAddress(
  home: string,
  told: string,
  bound: string,
  interfaces: readonly InterfaceAddress[],
  others: readonly string[],
): Finding {
  const outside = interfaces.filter(({ internal, address }) => !internal && !unanswered.test(address))
  const here = [home, told].find((each) => outside.some(({ address }) => address === parseAddress(each).host))
  if (here !== undefined) return { state: 'found', address: here }
  if (outside.length === 0)
    return loopback.test(parseAddress(told).host) ? { state: 'found', address: told } : { state: 'nowhere' }
  const to = hostsOf(others)
  if (to.length > 0) return { state: 'asks-routes', to }
  return { state: 'found', address: addressToAdvertise(bound, undefined, outside) }
}

/** Those of these `host:port` to whom there is a route: names and this machine itself are left out. */
export function hostsOf(others: readonly string[]): readonly string[] {
  return others.map((each) => parseHostPort(each)?.host ?? '').filter((each) => isIP(each) !== 0 && !loopback.test(each))
}

/** The addresses of this machine at which a peer that is bound there hears others: bound to all of IPv4 it hears no IPv6. */
export function heardAt(bound: string, interfaces: readonly InterfaceAddress[]): readonly InterfaceAddress[] {
  return parseAddress(bound).host === '0.0.0.0' ? interfaces.filter(({ family }) => family === 'IPv4') : interfaces
}

/** What the routes answered, if it is an address of this machine that others can dial. */
export function findingByRoute(
  sources: readonly (string | undefined)[],
  bound: string,
  interfaces: readonly InterfaceAddress[],
): Finding {
  const source = sources.find((each) => interfaces.some(({ address, internal }) => address === each && !internal))
  if (source === undefined || unanswered.test(source)) return { state: 'nowhere' }
  return { state: 'found', address: formatHostPort({ host: source, port: parseAddress(bound).port }) }
}

/** Between two moves: each is a record that all managers write, and news to every member. */
const restMs = 30_000

/** When to believe it: seen twice in a row, and not again and again. */
export class AddressCore {
  /** What others were told last. */
  #told: string
  /** Seen at the last look, if it differs from what they were told. */
  #seen: string | undefined
  #isLost = false
  #movedMs = Number.NEGATIVE_INFINITY

  constructor(told: string) {
    this.#told = told
  }

  get told(): string {
    return this.#told
  }

  /** @param address undefined: there is none */
  look(nowMs: number, address: string | undefined): Verdict | undefined {
    const next = address ?? ''
    const isSeenAgain = this.#seen === next
    this.#seen = next
    if (next === this.#told) this.#isLost = false
    if (next === this.#told || !isSeenAgain) return undefined
    if (next === '') {
      if (this.#isLost) return undefined
      this.#isLost = true
      return { type: 'lost' }
    }
    if (nowMs - this.#movedMs < restMs) return undefined
    this.#told = next
    this.#movedMs = nowMs
    this.#isLost = false
    return { type: 'moved', address: next }
  }
}
