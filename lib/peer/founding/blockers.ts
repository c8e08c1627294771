/**
 * Tracks what prevents several peers from bootstrapping (founding) a cluster together, for log lines and errors: unreachable
 * peers, and peers with a different `expect`, the option that gives the number of initial managers. Does no I/O.
 */
import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import type { PaxosParticipant } from './paxos.js'

/** How long a peer with a different `expect` is remembered after its last message. */
const rememberMs = 5_000
/** How long a disagreement must last before this peer gives up. Other peers may still be starting. */
const waitMaxMs = 5_000
/** Maximum number of addresses in one log line. */
const reportedMax = 8
const addressHint =
  'Set advertise to an address or name that the other peers can reach. Containers on several hosts can use a routed network instead (skein deploy --routed)'

export class FoundingBlockers {
  readonly #name: string
  readonly #expect: number
  /** Address → why the last request failed. */
  readonly #unresponsive = new Map<string, string>()
  /** Address → the id of the participant that last responded there. */
  readonly #responders = new Map<string, string>()
  /** This peer's address, if the join string does not name it. */
  #unlistedOwnAddress: string | undefined
  #unresolved: readonly string[] = []
  readonly #expectMismatches = new Map<string, { readonly expect: number | undefined; readonly atMs: number }>()
  #outnumberedSinceMs: number | undefined

  constructor(name: string, expect: number) {
    this.#name = name
    this.#expect = expect
  }

  onResponse(address: string, id?: string): void {
    if (id !== undefined) this.#responders.set(address, id)
    this.#unresponsive.delete(address)
    this.#expectMismatches.delete(address)
  }

  onFailure(address: string, error: unknown): void {
    this.#responders.delete(address)
    const namesAddress =
      (isSkeinError(error, 'ERR_SKEIN_UNREACHABLE') && error.detail.address === address) ||
      (isSkeinError(error, 'ERR_SKEIN_OTHER_CLUSTER') && error.detail.reason === 'unrecognized')
    this.#unresponsive.set(address, namesAddress ? messageOf(error) : `${address}: ${messageOf(error)}`)
  }

  /** Records the host names that currently do not resolve. `said` is the address as the join string gives it. */
  unresolved(names: readonly { readonly said: string; readonly why: string }[]): void {
    this.#unresolved = names.map(({ said, why }) => `${said}: ${why}`)
  }

  /** Records the join string's resolved addresses, and where this peer listens. */
  named(addresses: readonly string[], own: string): void {
    this.#unlistedOwnAddress = addresses.includes(own) ? undefined : own
  }

  /** Records that the peer at `address` has a different `expect`; undefined if its value is unknown. */
  otherNumber(address: string, expect: number | undefined, nowMs: number): void {
    this.#expectMismatches.set(address, { expect: expect ?? this.#expectMismatches.get(address)?.expect, atMs: nowMs })
  }

  /**
   * Returns an error once at least half of the participants have had a different `expect` for `waitMaxMs`. If the majority
   * agrees with this peer, the others give up instead.
   */
  hopeless(present: readonly PaxosParticipant[], nowMs: number): SkeinError<'ERR_SKEIN_INVALID_OPTION'> | undefined {
    for (const [address, { atMs }] of this.#expectMismatches)
      if (nowMs - atMs > rememberMs) this.#expectMismatches.delete(address)
    if (this.#expectMismatches.size < present.length) {
      this.#outnumberedSinceMs = undefined
      return undefined
    }
    this.#outnumberedSinceMs ??= nowMs
    if (nowMs - this.#outnumberedSinceMs < waitMaxMs) return undefined
    const [other] = [...this.#expectMismatches].map(([address, { expect }]) => `${address} of ${expect ?? 'another number'}`)
    const message = `expect: this peer bootstraps a cluster of ${this.#expect}, ${other}; give all initial managers the same number`
    return new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'expect', got: this.#expect })
  }

  /** Names the participants that respond at some address, but not at the one that they advertise. Undefined if there is none. */
  wrongAddresses(present: readonly PaxosParticipant[]): string | undefined {
    const reached = new Set(this.#responders.values())
    const own = present.find(({ name }) => name === this.#name)
    const wrong = present.flatMap(({ id, name, address }) => {
      if (id === own?.id || !reached.has(id)) return []
      if (address === own?.address) return `${name} advertises ${address}, the same address as this peer`
      if (this.#unresponsive.has(address)) return `${name} advertises ${address}, which this peer cannot reach`
      return (this.#responders.get(address) ?? id) === id ? [] : `${name} advertises ${address}, where another peer responds`
    })
    return wrong.length === 0 ? undefined : `${wrong.slice(0, reportedMax).join('; ')}. ${addressHint}`
  }

  /** One line that lists the present participants, the known addresses of missing ones, and wrong addresses. */
  describe(present: readonly PaxosParticipant[]): string {
    const wrong = this.wrongAddresses(present)
    return this.#attendance(present) + (wrong === undefined ? '' : `; but ${wrong}`)
  }

  #attendance(present: readonly PaxosParticipant[]): string {
    const names = present.map(({ name }) => (name === this.#name ? `${name} (this peer)` : name))
    const here = `${present.length} of ${this.#expect} here: ${names.join(', ')}`
    const addresses = new Set(present.map(({ address }) => address))
    const silent = [...this.#unresponsive].filter(([address]) => !addresses.has(address))
    const missing = [...this.#unresolved, ...silent.map(([, reason]) => reason)]
    if (missing.length === 0) return present.length < this.#expect ? `${here}; the others have not responded` : here
    const more = missing.length > reportedMax ? [`and ${missing.length - reportedMax} more`] : []
    const line = `${here}; missing: ${[...missing.slice(0, reportedMax), ...more].join('; ')}`
    if (this.#unlistedOwnAddress === undefined || present.length > 1) return line
    return `${line}. This peer is at ${this.#unlistedOwnAddress}; if it should be at one of those addresses, set listen`
  }
}

/** The error text for a peer with a different `expect`. */
export function expectMismatchMessage(ours: number, theirs: number): string {
  return `expect: one bootstraps a cluster of ${ours}, another one of ${theirs}; give all of them the same number`
}
