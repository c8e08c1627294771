/**
 * The records and limits of the audit trail, which lists who made which API call. An entry holds names only, never a value that a
 * caller sent.
 */
import type { InNamespace } from './namespace.js'

/** Entries of all namespaces together. Every manager holds them in memory, about 400 bytes each. */
export const auditEntriesMax = 20_000
/** A namespace keeps this many changes, and as many rejections, until they are the oldest of all. */
export const auditShare = 100

/** The caller, origin and target of an audited call. */
export interface AuditFacts extends InNamespace {
  /** The access key's name, as in `key shop/ci`. Otherwise a peer's name, or the role and host of a client with a join string. */
  readonly by: string
  /** The caller's host. Empty for the code that embeds the manager. */
  readonly from: string
  /** The call, such as `services.scale` or `tasks.exec`. */
  readonly action: string
  /** The name of the object that the call is about. May be empty. */
  readonly name: string
  /** A few plain facts, such as `replicas 3`, or what was refused. May be empty. */
  readonly detail: string
  /** The error's code, if the call was refused. */
  readonly error?: string
  /** The number of equal rejections that this entry stands for, if more than one. */
  readonly count?: number
}

export interface StoredAudit extends AuditFacts {
  /** Counts the entries from 1. */
  readonly id: number
  readonly atMs: number
  /** The wall clock, if `atMs` was ahead of it. */
  readonly wallMs?: number
}
