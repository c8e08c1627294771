/** `skein stack stop`, `start` and `restart`. `skein compose` has the same actions. */
import type { Command } from 'commander'
import type { ServiceOutcome, ServiceWaitEvent } from '../../../../protocol/contract/waiting.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { progressOptions } from '../../print/progress.js'
import { failureWith } from '../../print/service-outcomes.js'
import type { CliSession } from '../../session.js'
import type { WaitFlags } from '../services/service-wait.js'

/** Each subcommand with its help, and with what is printed for a service that it has changed, and for one that it has not. */
export const stopCommands = {
  stop: { help: 'stop services, and keep their specs, data and routes', changed: 'stopped', same: 'was stopped already' },
  start: { help: 'start stopped services and their dependencies', changed: 'started', same: 'is unchanged' },
  restart: { help: 'restart services, and start stopped ones; a job runs only if it is named', changed: 'restarted', same: '' },
} as const
export type StopCommand = keyof typeof stopCommands

export function addStackStopCommands(stack: Command, withSession: WithSession): void {
  for (const subcommand of Object.keys(stopCommands) as StopCommand[])
    addSharedOptions(stack.command(`${subcommand} <stack> [service...]`).description(stopCommands[subcommand].help))
      .option('-d, --detach', 'exit after the last change instead of waiting for completion')
      .action(
        withSession((session, name: string, services: readonly string[], flags: WaitFlags) =>
          changeServices(session, subcommand, name, services, flags),
        ),
      )
}

/** @param services Empty for all services of the stack. */
export async function changeServices(
  session: CliSession,
  subcommand: StopCommand,
  stack: string,
  services: readonly string[],
  { detach = false }: WaitFlags = {},
): Promise<ExitCode> {
  const { stacks } = await session.cluster()
  const call = progressOptions(session)
  let outcomes: readonly ServiceOutcome[] = []
  const onProgress = (event: ServiceWaitEvent): void => {
    if (event.type === 'failed') outcomes = event.services
    else call.onProgress(event)
  }
  const result = await stacks[subcommand](stack, { ...call, onProgress, services, wait: !detach }).catch((error: unknown) => {
    throw failureWith(session, error, outcomes, { stack })
  })
  const description = stopCommands[subcommand]
  const lines = result.services.map(({ name, job }) => {
    if (!result.changed.includes(name)) return `= ${name} ${description.same}`
    const isSkippedJob = subcommand === 'restart' && job !== undefined && services.length === 0
    const done = isSkippedJob ? stopCommands.start.changed : description.changed
    return detach ? `○ ${name} is being ${done}` : `✔ ${name} ${done}`
  })
  session.output.value(result, lines, result.changed)
  return exitCodes.done
}
