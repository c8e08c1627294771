import type { RunBinding } from '../../../protocol/contract/data/off-site.js'

/**
 * How many lanes are read concurrently: the first lane, plus the backup commands of four namespaces. Each lane buffers one backup
 * object in memory.
 */
export const lanesAtOnce = 5

/**
 * Splits an off-site backup's volumes (`bindings`) into lanes. Each lane is read in order, and the lanes concurrently, so that a
 * command that hangs delays only the commands of its own namespace. The volumes without commands share the first lane, so that
 * their temporary snapshots never compete for disk space. Pure.
 * @param awaitingCommands The volumes whose backup runs a user's command, such as a database dump.
 */
export function lanesOf(
  bindings: readonly RunBinding[],
  awaitingCommands: ReadonlySet<string>,
): readonly (readonly RunBinding[])[] {
  const namespaces = [...new Set(bindings.map(({ namespace }) => namespace))]
  if (namespaces.length <= 1) return [bindings]
  const waiting = bindings.filter(({ binding }) => awaitingCommands.has(binding))
  return [
    bindings.filter(({ binding }) => !awaitingCommands.has(binding)),
    ...namespaces.map((namespace) => waiting.filter((each) => each.namespace === namespace)),
  ].filter((lane) => lane.length > 0)
}
