import { messageOf } from '../../../lib/base/errors.js'
import { type Cluster, isSkeinError } from '../../../lib/index.js'
import { pause } from './fault.js'
import type { Machine, Machines } from './machines.js'

export interface ManagersDeps {
  readonly machines: Machines
  /** The join string for new managers: `skein://TOKEN@host:port`. */
  readonly invite: string
  /** A client that talks only to this machine. */
  clientOf(machine: Machine): Cluster
  print(message: string): void
}

/**
 * Acts as the cluster's operator in the chaos test: checks on the managers through the public API, and replaces a lost one. A
 * `Machine` is one manager's process and data directory.
 */
export class Managers {
  readonly #deps: ManagersDeps
  readonly #stopping = new AbortController()
  /** Node ids. A removal by name could be delayed by a fault, and then hit the replacement. */
  readonly #ids = new Map<Machine, string>()
  #replacing: Promise<void> = Promise.resolve()
  #replacementFailure: string | undefined

  constructor(deps: ManagersDeps) {
    this.#deps = deps
  }

  /** The leader's machine, if it responds. */
  async leader(): Promise<Machine | undefined> {
    const { machines, clientOf } = this.#deps
    const responses = await Promise.allSettled(machines.all.map((each) => clientOf(each).clusterStatus({ deadlineMs: 300 })))
    const known = responses.flatMap((response) =>
      response.status === 'fulfilled' && response.value.leading ? [response.value] : [],
    )
    // A leader that was cut off may not know it yet: the highest term is right.
    const newest = known.sort((a, b) => b.term - a.term)[0]
    return machines.all.find(({ name }) => name === newest?.name)
  }

  /** Waits until every manager is a voter and knows a leader. Resolves to what is still wrong after `withinMs`, if anything. */
  async untilAllVote(withinMs: number): Promise<readonly string[]> {
    const endMs = performance.now() + withinMs
    for (;;) {
      const found = await Promise.all(this.#deps.machines.all.map((machine) => this.#check(machine)))
      const problems = [this.#replacementFailure, ...found].filter((problem) => problem !== undefined)
      if (problems.length === 0 || performance.now() > endMs) return problems
      await pause(100, this.#stopping.signal)
    }
  }

  /** Replaces a dead machine in the background. That needs a quorum, so it may have to wait until the faults have stopped. */
  replace(machine: Machine): void {
    this.#replacing = this.#replace(machine).catch((error: unknown) => {
      this.#replacementFailure = `${machine.name} could not be replaced: ${messageOf(error)}`
    })
  }

  /** Abandons an unfinished replacement. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#replacing
  }

  async #check(machine: Machine): Promise<string | undefined> {
    const { machines, clientOf } = this.#deps
    try {
      const { name, node, leader, quorum } = await clientOf(machine).clusterStatus({ deadlineMs: 2_000 })
      if (name !== machine.name) return `the client of ${machine.name} reaches ${name}`
      this.#ids.set(machine, node)
      if (quorum.voters !== machines.all.length) return `${name} counts ${quorum.voters} voters`
      return typeof leader === 'string' ? undefined : `${name} knows no leader`
    } catch (error) {
      return `${machine.name} does not respond: ${messageOf(error)}`
    }
  }

  async #replace(machine: Machine): Promise<void> {
    const { machines, invite, print } = this.#deps
    const others = machines.all.filter((other) => other !== machine)
    await this.#remove(machine, others)
    this.#replacementFailure = undefined
    await machines.empty(machine)
    print(`a new ${machine.name} joins`)
    machine.isAway = false
    void machines.start(machine, invite.replace(/@.*$/, `@${others.map(({ ready }) => ready?.address).join(',')}`))
  }

  /** Asks the other managers in turn, because any of them may be down or cut off. */
  async #remove(machine: Machine, others: readonly Machine[]): Promise<void> {
    const { signal } = this.#stopping
    const id = this.#ids.get(machine)
    if (id === undefined) throw new Error('it never reported its node id')
    for (let attempt = 0; ; attempt++) {
      signal.throwIfAborted()
      const { nodes } = this.#deps.clientOf(others[attempt % others.length] as Machine)
      try {
        return await nodes.remove(id, { force: true, deadlineMs: 5_000, signal })
      } catch (error) {
        if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) return // an earlier attempt succeeded, but its response was lost
        this.#replacementFailure = `${machine.name} could not be removed: ${messageOf(error)}`
      }
      await pause(200, signal)
    }
  }
}
