import type { Op } from '../../protocol/store/command.js'

/**
 * When all hosts reboot together, the last ones find no quorum to record their shutdown. So if a term begins with hosts that return
 * from a shutdown, a node that fails to register counts as shut down too. Its tasks with data then wait for its boot. Pure.
 */
export class LateBoots {
  readonly #expected = new Set<string>()
  #hasSeenBoot = false

  expect(node: string): void {
    this.#expected.add(node)
  }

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
