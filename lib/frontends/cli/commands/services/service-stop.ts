/** `skein service stop` and `start`. */
import type { Command } from 'commander'
import type { Service } from '../../../../protocol/contract/service-state.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import type { CliSession } from '../../session.js'
import { showWait, type WaitFlags, waitFor } from './service-wait.js'

export function addServiceStopCommands(service: Command, withSession: WithSession): void {
  const add = (usage: string, description: string): Command =>
    addSharedOptions(service.command(usage).description(description)).option(
      '-d, --detach',
      'exit immediately instead of waiting for completion',
    )
  add('stop <service...>', 'stop services and wait for their processes to exit; specs, data and routes stay').action(
    withSession(stop),
  )
  add('start <service...>', 'start stopped services and their dependencies, and wait until they are running').action(
    withSession(start),
  )
}

/**
 * Requests every stop before waiting for any. Otherwise, waiting for an offline node would leave the remaining services running.
 */
async function stop(session: CliSession, refs: readonly string[], { detach = false }: WaitFlags): Promise<ExitCode> {
  const { services } = await session.cluster()
  const stopped: Service[] = []
  const onWarning = session.output.warn
  for (const id of await idsOf(session, refs)) stopped.push(await services.stop(id, { ...session.call, onWarning }))
  if (!detach) await showWait(session, stopped, 'stop')
  const items = detach ? stopped : await Promise.all(stopped.map(({ id }) => services.get(id, session.call)))
  session.output.value(
    refs.length === 1 ? (items[0] as Service) : { items },
    items.map(({ name }) => (detach ? `○ ${name} is being stopped` : `✔ ${name} stopped`)),
    items.map(({ id }) => id),
  )
  return exitCodes.done
}

async function start(session: CliSession, refs: readonly string[], options: WaitFlags): Promise<ExitCode> {
  const { services } = await session.cluster()
  const started: Service[] = []
  for (const id of await idsOf(session, refs)) started.push(await services.start(id, session.call))
  return await waitFor(session, started, options, 'scale')
}

/** Looks up all services before any is changed, so that a typo changes nothing. */
async function idsOf(session: CliSession, refs: readonly string[]): Promise<ReadonlySet<string>> {
  const { services } = await session.cluster()
  return new Set(await Promise.all(refs.map(async (ref) => (await services.get(ref, session.call)).id)))
}
