/** Fields shared by the records that users name: secrets, configs and networks. */
import type { InNamespace } from './tenants/namespace.js'

export interface NamedHead extends InNamespace {
  readonly id: string
  /** Never changes. */
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  /** Free text that a client stores with the object, and that skein never interprets. Never changes. */
  readonly note?: string
  readonly createdAtMs: number
  readonly updatedAtMs: number
  readonly version: number
}
