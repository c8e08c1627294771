/** Gives commands through the public client, notes them in the ledger, and shows their ends to the judges. */
import { SkeinError } from '../../../lib/base/errors.js'
import type { Service } from '../../../lib/protocol/contract/service-state.js'
import type { Settings } from './ledger.js'
import { names, type Quality, replicasMax } from './shapes.js'
import type { World } from './world.js'

export interface Command<Written> {
  readonly words: string
  /** Resolves with the acknowledgement. */
  write(before: Service): Promise<Written>
  /** Follows the command to its end, as the command line does. */
  wait?(written: Written): Promise<unknown>
  /** After a reported success: what the engines show against it. */
  doubt?(written: Written): string | undefined
  readonly sets?: Settings
  readonly replacesTasks?: true
}

export interface Given {
  readonly isAccepted: boolean
  /** Never rejects. Resolves with the error, if the command failed. */
  readonly ended: Promise<SkeinError | undefined>
}

const refusalCodes = /_(PRECONDITION|INVALID_SPEC|VERSION_CONFLICT)$/

export class Operator {
  readonly refusals: string[] = []
  /** The number of commands so far. */
  commands = 0
  readonly #world: World
  #versions = 0
  #isAway = false

  constructor(world: World) {
    this.#world = world
  }

  newVersion(quality: Quality): string {
    return `v${++this.#versions}-${quality}`
  }

  read(): Promise<Service> {
    return this.insist(() => this.#world.cluster.services.get(names.service))
  }

  /** Removes the service, and creates it again. */
  async recreate(): Promise<void> {
    const [{ spec }, { services }] = [await this.read(), this.#world.cluster]
    this.#world.tell('$ remove, and create again')
    this.#isAway = true
    await services.remove(names.service, { wait: true })
    await services.create(spec, { wait: true })
    this.#isAway = false
  }

  /** Repeats a call that a fault has cut off, or that has missed the service. */
  async insist<T>(call: () => Promise<T>): Promise<T> {
    for (; ; await this.#world.sleep(500)) {
      try {
        return await call()
      } catch (error) {
        if (this.#world.ledger.faults === 0 && !this.#isAway) throw error
      }
    }
  }

  /** Resolves once the command is acknowledged or refused. */
  async give<Written>(command: Command<Written>): Promise<Given> {
    const { ledger, judge } = this.#world
    const { words, sets = {} } = command
    const [before, number, settings] = [await this.read(), ++this.commands, ledger.settings]
    this.#world.tell(`$ ${words}`)
    // Until the answer, the old and the new value are both right.
    ledger.settings = Object.fromEntries(Object.entries(settings).filter(([key]) => !(key in sets)))
    try {
      const written = await command.write(before)
      ledger.settings = { ...ledger.settings, ...sets }
      ledger.replacesLoneTask ||= command.replacesTasks === true && before.desired <= 1
      return { isAccepted: true, ended: this.#follow(command, written) }
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      this.#world.tell(`  ${words}: ${error.code}: ${error.message}`)
      if (refusalCodes.test(error.code)) {
        this.refusals.push(`${words}: ${error.message}`)
        ledger.settings = { ...settings, ...ledger.settings }
        const after = await this.read()
        if (number === this.commands) judge.settings.refused(words, before, after)
      } else judge.finds({ promise: 'settling', kind: 'command', text: `${words} is neither done nor refused: ${error.message}` })
      return { isAccepted: false, ended: Promise.resolve(error) }
    }
  }

  /** Gives a command and waits for its end. */
  async run<Written>(command: Command<Written>): Promise<SkeinError | undefined> {
    return await (await this.give(command)).ended
  }

  set(words: string, sets: Settings): Promise<Given> {
    return this.give({
      words,
      sets,
      write: () => this.#world.cluster.services.update(names.service, (spec) => ({ ...spec, ...sets })),
    })
  }

  /** Notes that a command has stated a count, and so has named the further slots for removal. */
  limitsSlots({ desired, spec }: Service, count: number): void {
    this.#world.ledger.removedSlots += Math.max(0, (spec.autoscale === undefined ? desired : replicasMax) - count)
  }

  async #follow<Written>({ words, wait, doubt }: Command<Written>, written: Written): Promise<SkeinError | undefined> {
    try {
      await wait?.(written)
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      this.#world.tell(`  ${words}: ${error.code}: ${error.message}`)
      return error
    }
    this.#world.tell(`  ${words}: done`)
    this.#world.judge.evidence.succeeded(words, doubt?.(written))
    return undefined
  }
}

export function isRolling({ rollout }: Service): boolean {
  return rollout !== undefined && rollout.endedAt === undefined
}
