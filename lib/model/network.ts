/** Tasks of services that share a network can discover each other. A service that lists no network uses the default network. */
import type { NamedHead } from './head.js'
import { check, listOf, text } from './validate.js'

/** Networks one service may belong to. */
export const networksMax = 16
/** The most networks in a cluster. Managers keep one gossip scope per network and compare each scope about once a second. */
export const networksOfClusterMax = 1_000

// The same syntax as service names and Swarm's network names, written so that the pattern never backtracks.
const nameForm = /^(?=.{1,63}$)[A-Za-z0-9](?:[-_A-Za-z0-9]*[A-Za-z0-9])?$/
const nameSchema = text(nameForm, '1 to 63 letters, digits, - and _, first and last a letter or digit')

/** The list of networks in a service's spec. */
export const networkNamesSchema = listOf(nameSchema, networksMax, 'networks, each by name')

/** The replicated record. */
export type Network = NamedHead

/** A stored spec refers to a network by id, so that a later network with the same name never replaces it. */
export interface NetworkRef {
  readonly id: string
  readonly name: string
}

/** The default network is not stored and cannot be removed. It therefore also exists in clusters that predate networks. */
export const defaultNetwork: Network = Object.freeze({
  id: 'default',
  name: 'default',
  labels: Object.freeze({}),
  createdAtMs: 0,
  updatedAtMs: 0,
  version: 0,
})

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkNetworkName(value: unknown, path = 'name'): string {
  return check(nameSchema, value, path)
}
