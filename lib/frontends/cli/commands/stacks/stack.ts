/**
 * Registers `skein stack …` and `skein deploy`, and implements the subcommands that only list things: `ls`, `ps` and `services`.
 */

import { type Command, Option } from 'commander'
import { stackModes } from '../../../../model/stacks/stack-mode.js'
import type { Task } from '../../../../protocol/contract/tasks.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { collectValues, count, planVersion } from '../../flags.js'
import { addExamples } from '../../help/examples.js'
import { planExitCodeHelp } from '../../print/plan-text.js'
import type { Column } from '../../print/print.js'
import type { CliSession } from '../../session.js'
import { serviceColumns } from '../services/service.js'
import { inSlotOrder, taskColumns } from '../services/task.js'
import { type DeployFlags, deploy } from './stack-deploy.js'
import { printExport } from './stack-export.js'
import { addFileOptions, printConfig } from './stack-files.js'
import { followStack, printStackHistory, rollBackStack } from './stack-history.js'
import { addStackLogOptions, printStackLogs } from './stack-logs.js'
import { moveStack } from './stack-move.js'
import { planStack } from './stack-plan.js'
import { removeStacks } from './stack-remove.js'
import { servicesOf } from './stack-services.js'
import { addStackStopCommands } from './stack-stop.js'

export function addStackCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein deploy',
    'skein deploy shop --compose-file compose.yaml --prune',
    'skein stack deploy --compose-file compose.yaml shop',
    'skein stack history shop',
    'skein stack follow shop --release 12',
    'skein stack rollback shop --to 3',
    'skein stack move shop --to h2',
    'skein stack config --compose-file compose.yaml',
    'skein stack plan shop --exit-code',
    'skein stack export shop --kubernetes > shop.yaml',
    'skein stack stop shop web',
    'skein stack start shop',
    'skein stack restart shop',
    'skein stack logs --follow shop web',
    'skein stack ls',
    'skein stack ps shop',
    'skein stack services shop',
    'skein stack rm shop',
  ])
  const stack = program.command('stack').description('manage stacks: groups of services deployed from Compose files')
  const add = (usage: string, description: string): Command => addSharedOptions(stack.command(usage).description(description))
  const yes = ['-y, --yes', 'has no effect; only skein deploy prompts for confirmation'] as const
  const stackDeployCommand = add('deploy <stack>', 'deploy or update a stack, and wait until its services are running')
  addDeployOptions(addFileOptions(stackDeployCommand, 'required'))
    .option(...yes)
    .action(withSession(deploy))
  const deployCommand = program
    .command('deploy [stack]')
    .description('deploy compose.yaml after showing the changes and asking for confirmation')
  addDeployOptions(addFileOptions(addSharedOptions(deployCommand), 'found'))
    .option('-y, --yes', 'do not prompt for confirmation')
    .action(
      withSession((session, name: string | undefined, flags: DeployFlags) =>
        deploy(session, name, { ...flags, isConfirming: true }),
      ),
    )
  addFileOptions(add('config [stack]', 'print the merged Compose file, or the service specs with --format json'), 'found')
    .addOption(modeOption())
    .action(withSession(printConfig))
  addFileOptions(add('plan [stack]', 'show what a deploy would start, stop and move (dry run)'), 'found')
    .addOption(modeOption())
    .option('--service <name>', 'plan a deploy with --service; may be repeated', collectValues)
    .option('--prune', 'plan a deploy with --prune')
    .addOption(pullOption())
    .option('--no-build', 'plan a deploy with --no-build')
    .option('--routed', 'plan a deploy with --routed')
    .option('--start', 'plan a deploy with --start')
    .option('--share-volumes', 'plan a deploy with --share-volumes')
    .option('--revert-access-rules', 'plan a deploy with --revert-access-rules')
    .option('--exit-code', planExitCodeHelp)
    .action(withSession(planStack))
  addFileOptions(add('export [stack]', 'export a Compose file or a running stack as Kubernetes manifests (preview)'), 'found')
    .requiredOption('--kubernetes', 'export in Kubernetes format')
    .option('--registry <prefix>', 'registry that you will push built images to, such as ghcr.io/team')
    .action(withSession(printExport))
  add('history <stack>', 'list the releases of a stack: who deployed what, when, and the result').action(
    withSession(printStackHistory),
  )
  add('follow <stack>', 'wait for a release started by any client, with the same exit codes as skein stack deploy')
    .option('--release <number>', 'a release from skein stack history (default: the newest)', count)
    .action(withSession(followStack))
  add(
    'rollback <stack>',
    'roll back a stack to an earlier release, including images, secrets and configs, and wait for completion',
  )
    .option('--to <release>', 'a release from skein stack history (default: the last good one before the newest)', count)
    .option('--revert-access-rules', 'restore the access rules of that release instead of keeping the current ones')
    .addOption(startOption())
    .option('--plan', 'show the planned changes without applying them (dry run)')
    .addOption(new Option('--exit-code', `like --plan, and ${planExitCodeHelp}`).implies({ plan: true }))
    .option('--if-version <version>', 'fail if the stack has changed since the plan that printed this version', planVersion)
    .option('--message <text>', 'record a note with the release, such as its commit')
    .option('-d, --detach', 'exit immediately instead of waiting for the services to run')
    .option(...yes)
    .action(withSession(rollBackStack))
  add('move <stack>', "move a stack in Compose mode with its volumes and project files; erases its containers' other files")
    .requiredOption('--to <node>', 'destination node')
    .option('-f, --force', 'move the stack even if a host path or a project file stays behind or differs')
    .option('-d, --detach', 'exit once the move has begun instead of waiting for the services to run')
    .action(withSession(moveStack))
  addStackStopCommands(stack, withSession)
  addStackLogOptions(add('logs <stack> [service...]', "show the logs of a stack's services")).action(withSession(printStackLogs))
  add('ls', 'list stacks').addOption(allNamespacesOption()).action(withSession(listStacks))
  add('ps <stack>', 'list the tasks of a stack').action(withSession(ps))
  add('services <stack>', 'list the services of a stack').action(withSession(services))
  add('rm <stack...>', 'remove stacks with their services, secrets, configs and networks, and wait for their processes to exit')
    .option('-d, --detach', 'exit immediately instead of waiting for the processes to exit')
    .option('-v, --volumes', "also delete the stack's named volumes, except external ones")
    .option(...yes)
    .action(withSession(remove))
}

function addDeployOptions(command: Command): Command {
  return command
    .addOption(modeOption())
    .option('--prune', 'remove services that are no longer in the Compose files, once the others are running')
    .option('--routed', "route the stack's new networks, so that each container's address works on every node (preview)")
    .option('--share-volumes', 'let a new service write the volume of a service that is no longer in the Compose files')
    .option('--revert-access-rules', 'undo access rules that were set outside the Compose files')
    .option('--service <name>', 'deploy only this service and its dependencies; may be repeated', collectValues)
    .addOption(startOption())
    .addOption(pullOption())
    .option('--no-build', 'use existing images instead of building them')
    .option('--if-version <version>', 'fail if the stack has changed since the plan that printed this version', planVersion)
    .option('--message <text>', 'record a note with the release, such as its commit')
    .option('-d, --detach', 'exit immediately instead of waiting for the services to run')
}

function startOption(): Option {
  return new Option('--start', 'start stopped services; without it, they and their dependents cannot be changed')
}

function pullOption(): Option {
  const description = 'missing keeps the images that services run; always resolves tags again, without a warning'
  return new Option('--pull <policy>', description).choices(['always', 'missing'])
}

function modeOption(): Option {
  return new Option('--mode <mode>', 'apply Compose or Swarm defaults to the file; saved for later deploys').choices(stackModes)
}

interface StackRow {
  readonly name: string
  readonly services: number
  readonly running: number
  readonly desired: number
  /** The number of stopped services. Absent if there are none. */
  readonly stopped?: number
}

const stackColumns: readonly Column<StackRow>[] = [
  { head: 'NAME', text: ({ name }) => name },
  { head: 'SERVICES', text: ({ services: number }) => String(number) },
  { head: 'RUNNING', text: runningText },
]

function runningText({ services, running, desired, stopped }: StackRow): string {
  if (stopped === undefined) return `${running === desired ? '✔' : '○'} ${running}/${desired}`
  return `○ ${running}/${desired}, ${stopped === services ? '' : `${stopped} `}stopped`
}

export async function listStacks(session: CliSession): Promise<ExitCode> {
  const all = await (await session.cluster()).stacks.list(session.call)
  const items = all.items.map((stack) => {
    const stopped = stack.services.filter((service) => service.stopped).length
    return { ...stack, services: stack.services.length, ...(stopped > 0 && { stopped }) }
  })
  session.output.list({ ...all, items }, stackColumns, ({ name }) => name)
  return exitCodes.done
}

async function services(session: CliSession, stack: string): Promise<ExitCode> {
  session.output.list(await servicesOf(session, await session.cluster(), stack), serviceColumns, ({ id }) => id)
  return exitCodes.done
}

async function ps(session: CliSession, stack: string): Promise<ExitCode> {
  const cluster = await session.cluster()
  const found = await servicesOf(session, cluster, stack)
  const items: Task[] = []
  let { version, stale } = found
  for (const { id } of found.items) {
    const tasks = await cluster.tasks.list({ service: id }, session.call)
    for (const task of tasks.items) items.push(task) // a spread could exceed the argument limit
    version = Math.max(version, tasks.version)
    stale ||= tasks.stale
  }
  session.output.list(
    { items: inSlotOrder(items), version, stale },
    taskColumns(session.deps.clock.wallMs(), items),
    ({ id }) => id,
  )
  return exitCodes.done
}

function remove(
  session: CliSession,
  named: readonly string[],
  { detach = false, volumes }: { readonly detach?: boolean; readonly volumes?: boolean },
): Promise<ExitCode> {
  return removeStacks(session, named, { wait: !detach, volumes })
}
