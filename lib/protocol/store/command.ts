/**
 * Defines a command, the content of one Raft log entry, and collects the operations that it can contain. Each stored resource,
 * such as services or nodes, declares its own operations, which are looked up here by name.
 */

import { assert } from '../../base/assert.js'
import { SkeinError } from '../../base/errors.js'
import type { Reader } from '../../base/wire/decode.js'
import type { CommandHead } from '../../model/command.js'
import { type OpsOf, readerOf, type StoreOperation } from './operation.js'
import * as tables from './resources/all-ops.js'

type Tables = typeof tables

export type Op = { [Name in keyof Tables]: OpsOf<Tables[Name]> }[keyof Tables]

/**
 * The content of a Raft log entry: a list of operations that is applied atomically. Operations refer to tasks by a numeric handle
 * and to replicas by ranges, which keeps entries small.
 */
export interface StoreCommand extends CommandHead {
  readonly ops: readonly Op[]
}

// Each name is paired with its own operation, but a look-up by a union of names loses that.
const entries = Object.values(tables).flatMap((table) => Object.entries(table)) as [string, StoreOperation<Op>][]
const operations = new Map(entries)
assert(operations.size === entries.length, 'no two nouns declare the same operation')

export const opReader: Reader<Op> = readerOf(Object.fromEntries(entries)) as Reader<Op>

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE for an operation of a newer release */
export function operationOf({ op }: Op): StoreOperation<Op> {
  const known = operations.get(op)
  if (known !== undefined) return known
  const message = `operation ${op}: unknown to this version; bring every manager to the same version`
  throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', message, { path: 'ops' })
}
