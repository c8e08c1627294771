/**
 * Registers `skein service …` and `skein run`, and implements the simpler subcommands: `ls`, `ps`, `inspect`, `endpoints`,
 * `scale`, `restart`, `rm` and `logs`.
 */

import type { Command } from 'commander'
import { SkeinError } from '../../../../base/errors.js'
import { formatHostPort } from '../../../../base/host-port.js'
import { dataLinesOf } from '../../../../model/data/fate-lines.js'
import { driverOf } from '../../../../model/nodes/driver-abilities.js'
import { parseTaskId } from '../../../../model/tasks/task.js'
import type { Endpoint } from '../../../../protocol/contract/networks.js'
import type { Node } from '../../../../protocol/contract/nodes.js'
import type { Service } from '../../../../protocol/contract/service-state.js'
import type { Services } from '../../../../protocol/contract/services.js'
import type { NamedGoal } from '../../../../protocol/contract/waiting.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../../command.js'
import { addCommandRunner } from '../../command-runner.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { count, planVersion } from '../../flags.js'
import { addExamples } from '../../help/examples.js'
import { planExitCodeHelp } from '../../print/plan-text.js'
import type { Column } from '../../print/print.js'
import { progressOptions } from '../../print/progress.js'
import { serviceNotes } from '../../print/service-notes.js'
import { addChangeOptions, addSpecOptions } from '../../service-spec/options.js'
import type { FlagContext } from '../../service-spec/setting.js'
import type { CliSession } from '../../session.js'
import { addHoldCommands } from '../http.js'
import { removeEach } from '../remove-each.js'
import { scheduleLines } from './job.js'
import { addLogOptions, clusterForLogs, type LogFlags, logOptions, printLogs } from './logs.js'
import { rollBack } from './rollout.js'
import { addAutoscaleCommand } from './service-autoscale.js'
import { createService, runImage } from './service-create.js'
import { rebalanceServices } from './service-rebalance.js'
import { addServiceRun } from './service-run.js'
import { addServiceStopCommands } from './service-stop.js'
import { UpdateCommand, updateService } from './service-update.js'
import { type AwaitedChange, type WaitFlags, waitFor } from './service-wait.js'
import { inSlotOrder, taskColumns } from './task.js'

export function addServiceCommands(program: Command, withSession: WithSession, context: FlagContext): void {
  addExamples(program, [
    'skein run nginx --name web --publish 8080:80',
    'skein service ls',
    'skein service logs web --follow',
    'skein service scale web=5',
    'skein service create --name web --replicas 3 -- node server.js',
    'skein service update web --env-add LOG=debug',
    'skein service run web -- node migrate.js',
    'skein service hold web --for 10s',
    'skein service release web',
    'skein service ps web',
    'skein service inspect web',
    'skein service endpoints web',
    'skein service autoscale web --min 1 --max 10 --rps 50',
    'skein service stop web',
    'skein service start web',
    'skein service restart web',
    'skein service rebalance web --plan',
    'skein service rollback web',
    'skein service rm web',
  ])
  const service = program.command('service').description('manage services')
  const add = (usage: string, description: string): Command => addSharedOptions(service.command(usage).description(description))
  const create = service.command('create').description('create a service and wait until it is running')
  create.argument('[command...]', 'command to run, after --; with --image, the arguments for the entrypoint')
  addSharedOptions(
    addSpecOptions(create, context).option('-d, --detach', 'exit immediately instead of waiting for the service to run'),
  )
    .passThroughOptions()
    .action(withSession(createService))
  const run = addCommandRunner(program, 'run', '<image> [command...]').description(
    'run an image as a service, and print its address',
  )
  addSpecOptions(run.usage('<image> [flags] [-- <command...>]'), context).option(
    '-d, --detach',
    'exit immediately instead of waiting for the service to run',
  )
  run.options.find(({ long }) => long === '--image')?.hideHelp()
  addSharedOptions(run).action(withSession(runImage))
  const update = new UpdateCommand('update').description('update a service and wait for the rolling update to finish')
  service.addCommand(update.copyInheritedSettings(service))
  update
    .argument('[service...]', 'service to update, optionally followed by -- and a new command')
    .usage('[flags] <service> [-- <command...>]')
  addChangeOptions(update, context)
    .option('--force', 'replace all tasks even if nothing has changed')
    .option('--plan', 'show the planned changes without applying them (dry run)')
    .option('--exit-code', `with --plan: ${planExitCodeHelp}`)
    .option('--if-version <version>', 'fail if the service has changed since the plan that printed this version', planVersion)
  addSharedOptions(update.option('-d, --detach', 'exit immediately instead of waiting for the service to run'))
    .addHelpText('after', replaceHelp)
    .action(withSession(updateService))
  addServiceRun(service, withSession)
  addHoldCommands(service, withSession)
  add('ls', 'list services').addOption(allNamespacesOption()).action(withSession(list))
  add('ps <service>', 'list the tasks of a service, newest attempt first').action(withSession(ps))
  add('inspect <service>', 'show details of a service as JSON').action(withSession(inspect))
  add('endpoints <service>', "list the addresses of a service's running tasks").action(withSession(endpoints))
  add('scale <service=n...>', 'set the number of replicas, and wait for tasks to start or stop')
    .option('-d, --detach', 'exit immediately instead of waiting for completion')
    .action(withSession(scale))
  addServiceStopCommands(service, withSession)
  addAutoscaleCommand(service, withSession, context)
  add(
    'restart <service...>',
    'restart all tasks one by one, including those out of restart attempts, or run a job now; waits for completion',
  )
    .option('-d, --detach', 'exit immediately instead of waiting for completion')
    .action(withSession(restart))
  add(
    'rebalance [service...]',
    'spread tasks evenly across nodes with the fewest moves, and wait for completion (default: all services)',
  )
    .option('--plan', 'show which tasks would move (dry run)')
    .option('-d, --detach', 'exit immediately instead of waiting for completion')
    .action(withSession(rebalanceServices))
  add('rollback <service>', 'roll back a service to an earlier version and wait for completion')
    .option('--to <version>', 'a version from skein rollout history (default: the last good one)', count)
    .option('--revert-access-rules', 'restore the access rules of that version instead of keeping the current ones')
    .option('-d, --detach', 'exit immediately instead of waiting for completion')
    .action(withSession(rollBack))
  add('rm <service...>', 'remove services and wait for their processes to exit')
    .option('-d, --detach', 'exit immediately instead of waiting for completion')
    .action(withSession(remove))
  addLogOptions(add('logs <service>', 'show the logs of a service'))
    .option('--access', 'show the HTTP access log of its routes instead, one JSON object per line')
    .action(withSession(logs))
}

const replaceHelp = `
With --name SERVICE and a full command, update replaces the whole spec, as if you had run create with the same options:
  skein service update --name web --env A=1 -- node server.js
Settings that you omit are reset, except replicas and labels.`

export const serviceColumns: readonly Column<Service>[] = [
  { head: 'ID', text: ({ id }) => id },
  { head: 'NAME', text: ({ name }) => name },
  {
    head: 'REPLICAS',
    text: (service) => `${marks[toneOf(service)]} ${[countText(service), ...serviceNotes(service)].join(', ')}`,
    tone: toneOf,
  },
  { head: 'DRIVER', text: ({ spec }) => driverOf(spec.task) },
  { head: 'COMMAND', text: ({ spec }) => (spec.task.command ?? []).join(' ') },
]

const marks = { good: '✔', waiting: '○', bad: '✖' } as const

function toneOf({ running, ready = running, desired, completed = 0, job, stopped }: Service): keyof typeof marks {
  if (stopped) return 'waiting'
  if (job?.state === 'failed') return 'bad'
  return (job === undefined ? running + completed === desired && ready === running : job.state !== 'running') ? 'good' : 'waiting'
}

function countText({ running, desired, completed, job, stopped, spec: { mode } }: Service): string {
  if (job === undefined || stopped)
    return `${running}/${desired}${mode === 'global' ? ' (global)' : ''}${completed ? ` (${completed} completed)` : ''}`
  return `${job.completed}/${desired} completed${mode?.schedule ? ` (${mode.schedule.cron}${mode.schedule.suspended ? ', suspended' : ''})` : ''}`
}

async function list(session: CliSession): Promise<ExitCode> {
  const services = await (await session.cluster()).services.list({}, session.call)
  session.output.list(services, serviceColumns, ({ id }) => id)
  return exitCodes.done
}

async function ps(session: CliSession, ref: string): Promise<ExitCode> {
  const cluster = await session.cluster()
  const service = await cluster.services.get(ref, session.call)
  const { id, name, why } = service
  if (why !== undefined) session.output.print(`${name}: ${why}`)
  if (service.stopped) session.output.print(`${name} is stopped; start it with skein service start ${name}`)
  if (service.asleep) session.output.print(`${name} is asleep; the next request or connection wakes it`)
  if (service.scaling?.obstacle) session.output.print(`${name}: ${service.scaling.obstacle.text}`)
  for (const line of scheduleLines(service)) session.output.print(line)
  // A static import would put it in the CLI's chunk, which an app's bundler would then reach through `doctor`.
  const { problemsIfKnown, problemsOfService } = await import('../../../../features/problems/service-health.js')
  const [tasks, problems] = await Promise.all([
    cluster.tasks.list({ service: id }, session.call),
    problemsIfKnown(cluster.problems(session.call)),
  ])
  for (const { severity, title, detail, unknown } of problemsOfService(problems, id)) {
    const mark = severity === 'critical' ? marks.bad : marks.waiting
    session.output.print(`${mark} ${unknown === undefined ? '' : 'last known: '}${title}${detail && `: ${detail}`}`)
  }
  session.output.list(
    { ...tasks, items: inSlotOrder(tasks.items) },
    taskColumns(session.deps.clock.wallMs(), tasks.items),
    (task) => task.id,
  )
  return exitCodes.done
}

async function inspect(session: CliSession, ref: string): Promise<ExitCode> {
  session.output.json(await (await session.cluster()).services.get(ref, session.call))
  return exitCodes.done
}

/**
 * Says whether a task gets new connections (`eligible`), or why not. `failing`: its last health probe failed. `withheld`: it is a
 * canary with no share of the requests. `away`: its node is not considered alive.
 */
function endpointStateText({ state, eligible, failing, withheld }: Endpoint): string {
  if (state !== 'ready') return `○ ${state}`
  if (failing) return '○ failing'
  if (withheld) return '○ withheld'
  return eligible ? '✔ ready' : '○ away'
}

function endpointColumns(nodes: readonly Node[]): readonly Column<Endpoint>[] {
  const nodeNames = new Map(nodes.map(({ id, name }) => [id, name]))
  return [
    { head: 'NAME', text: ({ name }) => name },
    { head: 'NODE', text: ({ node }) => nodeNames.get(node) ?? node },
    {
      head: 'ADDRESS',
      text: ({ host, ports: [port] }) => (port === undefined ? host : formatHostPort({ host, port })),
    },
    { head: 'NETWORKS', text: ({ networks }) => networks.join(' ') },
    {
      head: 'STATE',
      text: endpointStateText,
      tone: ({ eligible }) => (eligible ? 'good' : 'waiting'),
    },
  ]
}

async function endpoints(session: CliSession, ref: string): Promise<ExitCode> {
  const cluster = await session.cluster()
  const found = await cluster.services.endpoints(ref, session.call)
  const nodes = await cluster.nodes.list(session.call)
  session.output.list(found, endpointColumns(nodes.items), ({ task }) => task)
  return exitCodes.done
}

async function scale(session: CliSession, targets: readonly string[], options: WaitFlags): Promise<ExitCode> {
  const parsed = targets.map((target) => {
    const found = /^([^=]+)=(\d{1,9})$/.exec(target)
    if (found !== null) return { ref: found[1] as string, replicas: Number(found[2]) }
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `scale: expected SERVICE=N with a whole number from 0, got "${target}"`, {
      option: 'scale',
      got: target,
    })
  })
  const changes = parsed.map(({ ref, replicas }) => ({
    ref,
    change: (services: Services) => services.scale(ref, replicas, session.call),
  }))
  return changeEach(session, changes, options, 'scale')
}

async function restart(session: CliSession, refs: readonly string[], options: WaitFlags): Promise<ExitCode> {
  const changes = refs.map((ref) => ({ ref, change: (services: Services) => services.restart(ref, session.call) }))
  return changeEach(session, changes, options, 'restart')
}

async function changeEach(
  session: CliSession,
  changes: readonly { readonly ref: string; readonly change: (services: Services) => Promise<Service> }[],
  options: WaitFlags,
  kind: AwaitedChange,
): Promise<ExitCode> {
  const { services } = await session.cluster()
  // Look up all services before changing any, so that a typo changes nothing.
  if (changes.length > 1) for (const { ref } of changes) await services.get(ref, session.call)
  const changed: Service[] = []
  for (const { change } of changes) changed.push(await change(services))
  return waitFor(session, changed, options, kind)
}

async function remove(session: CliSession, refs: readonly string[], { detach = false }: WaitFlags): Promise<ExitCode> {
  const { services, volumes } = await session.cluster()
  const removed: NamedGoal[] = []
  const removal = async (ref: string): Promise<void> => {
    // Follow the service by id, because a new service may take over its name.
    const { id, name, spec } = await services.get(ref, session.call)
    // Look up what will happen to the containers' data while the service still exists.
    const lines = spec.task.image === undefined ? [] : await dataLinesOf(volumes, 'remove', { ...session.call, services: [id] })
    await services.remove(id, session.call)
    for (const line of session.output.options.quiet ? [] : lines) session.output.print(line)
    removed.push({ name, goal: { type: 'removed', service: id } })
  }
  return removeEach(session, refs, removal, async () => {
    if (!detach) await (await session.cluster()).waitFor(removed, progressOptions(session))
  })
}

async function logs(session: CliSession, ref: string, flags: LogFlags & { readonly access?: true }): Promise<ExitCode> {
  const options = { ...logOptions(session, flags), ...(flags.access && { access: true }) }
  const { services } = await clusterForLogs(session)
  let name: string | undefined
  const nameOf = async (task: string): Promise<string> => {
    const parts = parseTaskId(task)
    if (parts === undefined) return task || (name ?? ref)
    // Only an id needs a look-up. Logs can be read without a leader, so it must not wait for one.
    const lookUp = () => services.get(ref, { ...session.call, deadlineMs: 1_000 }).catch(() => undefined)
    name ??= (parts.service.startsWith(ref) ? (await lookUp())?.name : undefined) ?? ref
    return `${name}.${parts.slot}`
  }
  return printLogs(session, flags, services.logs(ref, options), nameOf)
}
