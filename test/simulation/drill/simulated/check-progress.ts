/**
 * Checks the progress guarantee of the simulated drill, a seeded chaos test. Every CLI command must finish within five minutes of
 * its start or of the last repair of a fault. It may fail only with an error code that a recorded fault explains, or that its
 * `precondition` does: a known reason to fail, such as a version that was built to crash. `checker.breaks` fails the run.
 */
import { isSkeinError, messageOf, SkeinError } from '../../../../lib/base/errors.js'
import type { DeployFlags } from '../../../../lib/frontends/cli/commands/stacks/stack-deploy.js'
import { jsonFailure } from '../../../../lib/frontends/cli/failure.js'
import type { Stack } from '../../../../lib/model/stacks/loaded-stack.js'
import type { Task } from '../../../../lib/protocol/contract/tasks.js'
import { checkExit, failureCode, findOverdue, type IssuedCommand, migrationReason } from '../checkers/commands.js'
import type { DrillSimulation } from './simulation.js'
import { type Outcome, Terminal } from './terminal.js'

export class CheckedTerminal extends Terminal {
  readonly #sim: DrillSimulation
  readonly #open = new Set<IssuedCommand>()

  constructor(sim: DrillSimulation) {
    super(sim)
    this.#sim = sim
    sim.time.clock.every(10_000, () => {
      const overdue = findOverdue(this.#open, sim.checker.journal)
      if (overdue !== undefined) sim.checker.breaks('progress', overdue)
    })
  }

  override run(line: string, precondition?: IssuedCommand['precondition']): Promise<Outcome> {
    return this.#check(line, () => super.run(line), precondition)
  }

  override deploy(stack: Stack, flags: DeployFlags, precondition?: IssuedCommand['precondition']): Promise<Outcome> {
    return this.#check('stack deploy', () => super.deploy(stack, flags), precondition)
  }

  /**
   * Runs library calls, and checks them as if they were the CLI command `line`.
   * @param done An error code that counts as success, because it means that an earlier attempt did the work.
   */
  call(line: string, work: () => Promise<unknown>, done?: 'ERR_SKEIN_ALREADY_EXISTS' | 'ERR_SKEIN_NOT_FOUND'): Promise<Outcome> {
    return this.#check(line, async () => {
      try {
        await work()
        return { isDone: true }
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        return { isDone: error.code === done, error }
      }
    })
  }

  async #check(line: string, command: () => Promise<Outcome>, precondition?: IssuedCommand['precondition']): Promise<Outcome> {
    const { checker, time } = this.#sim
    const typed = { line, precondition, startMs: time.nowMs }
    this.#open.add(typed)
    const outcome = await command().finally(() => this.#open.delete(typed))
    const unexpected = checkExit(typed, outcome.isDone ? undefined : codeOf(outcome.error), checker.journal)
    if (unexpected !== undefined) checker.breaks('progress', `${unexpected}: ${messageOf(outcome.error)}`)
    return outcome
  }
}

/** Reduces an error to the form in which the allowed failures are listed, such as `PRECONDITION/no-rollback`. */
function codeOf(error: unknown): string {
  if (error === undefined) return failureCode()
  const { code, reason } = jsonFailure(error).error
  const task = isSkeinError(error, 'ERR_SKEIN_ROLLED_BACK') ? (error.detail.task as Task | undefined) : undefined
  return failureCode(code, task?.serviceName.endsWith('-pre-deploy') ? migrationReason(messageOf(error)) : reason)
}
