import type { Op } from '../../protocol/store/command.js'

/**
 * Recognises a reboot of the whole cluster. When all hosts reboot together, the last ones find no quorum to record their
 * shutdown. So once a new leader has seen one host return from a shutdown, it records a node that fails to register as shut down
 * too. That node's tasks with data then wait for it to boot.
 */
export class LateBoots {
  readonly #expected = new Set<string>()
  #hasSeenBoot = false

  /** Call this at the start of a term for each node that is not down. */
  expect(node: string): void {
    this.#expected.add(node)
  }

  /** `hasBooted`: the node has returned from a recorded shutdown. */
  registered(node: string, hasBooted: boolean): void {
    this.#hasSeenBoot ||= hasBooted
    this.#expected.delete(node)
  }

  /** Adds the shutdowns in the same command, so that the scheduler never sees such a node as merely down. */
  withShutdowns(statuses: readonly Extract<Op, { op: 'node.status' }>[]): readonly Op[] {
    const late = statuses.filter(({ id, state }) => this.#hasSeenBoot && state === 'down' && this.#expected.has(id))
    return [...late.map(({ id }): Op => ({ op: 'node.shutdown', id, isShuttingDown: true })), ...statuses]
  }
}
