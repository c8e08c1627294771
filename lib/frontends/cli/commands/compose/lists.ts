/** `skein compose ps`, `ls` and `version`. */

import { type Command, Option } from 'commander'
import { keyOf } from '../../../../model/stacks/members.js'
import { isTerminal } from '../../../../model/tasks/task.js'
import { formatClaim } from '../../../../model/traffic/port.js'
import type { Service } from '../../../../protocol/contract/service-state.js'
import type { Task } from '../../../../protocol/contract/tasks.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import type { CliSession } from '../../session.js'
import { inSlotOrder, taskColumns } from '../services/task.js'
import { listStacks } from '../stacks/stack.js'
import { readDeployed } from './deployed.js'
import { printContainerIds } from './inspect.js'

export function addListCommands(compose: Command, withSession: WithSession): void {
  addSharedOptions(compose.command('ps [service...]'))
    .description("list the project's running tasks, or with -q the engine's ids of their containers")
    .option('-a, --all', 'also list the last task of each replica that has stopped')
    .option('--services', 'print only the names of their services')
    .action(withSession(ps))
  addSharedOptions(compose.command('ls').description('list stacks'))
    .addOption(new Option('-a, --all').hideHelp())
    .action(withSession(listStacks))
  addSharedOptions(compose.command('version').description("print skein's version"))
    .option('--short', 'print only the number')
    .action(withSession(version))
}

async function ps(
  session: CliSession,
  refs: readonly string[],
  flags: { readonly all?: boolean; readonly services?: boolean },
): Promise<ExitCode> {
  const { output, deps } = session
  if (output.options.quiet) return await printContainerIds(session, refs, flags)
  const { stack, selected, version, stale } = await readDeployed(session, refs)
  const { tasks } = await session.cluster()
  const items: (Task & { readonly key: string; readonly ports: readonly string[] })[] = []
  for (const service of selected) {
    const all = inSlotOrder((await tasks.list({ service: service.id }, session.call)).items)
    const isVisible = (task: Task, at: number): boolean => isUp(task) || (flags.all === true && all[at - 1]?.slot !== task.slot)
    for (const task of all.filter(isVisible))
      items.push({ ...task, key: keyOf(stack, service.name), ports: isUp(task) ? portsOf(service) : [] })
  }
  if (flags.services) {
    for (const key of new Set(items.map((each) => each.key))) output.line({ service: key }, key)
    return exitCodes.done
  }
  const [, name, ...rest] = taskColumns(deps.clock.wallMs(), items).filter(({ head }) => head !== 'DESIRED')
  const columns = [
    name ?? [],
    { head: 'SERVICE', text: ({ key }: (typeof items)[number]) => key },
    { head: 'PORTS', text: ({ ports }: (typeof items)[number]) => ports.join(', ') || '-' },
    rest,
  ].flat()
  output.list({ items, version, stale }, columns, ({ id }) => id)
  return exitCodes.done
}

/** A task that is still starting or waits for a restart counts too, because its state shows what it is waiting for. */
function isUp({ observed, desired, finished }: Task): boolean {
  return observed === 'running' || (!finished && (desired === 'running' || desired === 'ready') && !isTerminal(observed))
}

function portsOf({ ports = [] }: Service): readonly string[] {
  return ports.flatMap(({ published: port, target, protocol, address }) =>
    port ? `${formatClaim({ port, protocol, address })}->${target}` : [],
  )
}

async function version({ output, deps }: CliSession, { short }: { readonly short?: boolean }): Promise<ExitCode> {
  output.value({ version: deps.version }, short ? deps.version : `skein compose version ${deps.version}`, deps.version)
  return exitCodes.done
}
