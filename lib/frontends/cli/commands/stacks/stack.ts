import { type Command, Option } from 'commander'
import { stackModes } from '../../../../model/stacks/stack-mode.js'
import type { Task } from '../../../../protocol/contract/tasks.js'
import { type Act, addSharedOptions, allNamespacesOption } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { count, planVersion } from '../../flags.js'
import { exitCodeWords } from '../../print/plan-text.js'
import type { Column } from '../../print/print.js'
import { reachedText } from '../../print/progress.js'
import type { Session } from '../../session.js'
import { serviceColumns } from '../services/service.js'
import { inSlotOrder, taskColumns } from '../services/task.js'
import { type DeployFlags, deploy } from './stack-deploy.js'
import { printExport } from './stack-export.js'
import { addFileOptions, printConfig } from './stack-files.js'
import { followStack, history, rollBackStack } from './stack-history.js'
import { planStack } from './stack-plan.js'
import { shownStackCall } from './stack-progress.js'
import { servicesOf } from './stack-services.js'

export function addStackCommands(program: Command, act: Act): void {
  const stack = program.command('stack').description('services that belong together, from one file or several')
  const add = (usage: string, words: string): Command => addSharedOptions(stack.command(usage).description(words))
  const yes = ['-y, --yes', 'changes nothing, because only skein deploy asks'] as const
  const named = add('deploy <stack>', 'create or update what a stack file defines, and wait until its services run')
  addDeployOptions(addFileOptions(named, 'required'))
    .option(...yes)
    .action(act(deploy))
  const found = program.command('deploy [stack]').description('find compose.yaml, show what will change, ask, and deploy it')
  addDeployOptions(addFileOptions(addSharedOptions(found), 'found'))
    .option('-y, --yes', 'do not ask')
    .action(
      act((session, name: string | undefined, flags: DeployFlags) => deploy(session, name, { ...flags, isConfirming: true })),
    )
  addFileOptions(add('config [stack]', 'print the merged stack file; with --format json, the specs'), 'found').action(
    act(printConfig),
  )
  addFileOptions(add('plan [stack]', 'show what a deploy would start, stop and move, and change nothing'), 'found')
    .addOption(modeOption())
    .option('--prune', 'as for deploy')
    .option('--exit-code', exitCodeWords)
    .action(act(planStack))
  addFileOptions(add('export [stack]', "print Kubernetes' manifests for a stack file, or for the named running stack"), 'found')
    .requiredOption('--kubernetes', 'the format of the export')
    .option('--registry <prefix>', 'where you will push built images, such as ghcr.io/team')
    .action(act(printExport))
  add('history <stack>', 'list its releases: who deployed what, when, and how it ended').action(act(history))
  add('follow <stack>', 'wait for a release that any client has started, and exit as its deploy does')
    .option('--release <number>', 'a release from skein stack history (default: the newest)', count)
    .action(act(followStack))
  add('rollback <stack>', 'return to an earlier release with its images, secrets and configs, and wait')
    .option(
      '--to <release>',
      'a release from skein stack history (default: the last one that succeeded before the newest)',
      count,
    )
    .option('--plan', 'show what would happen, and change nothing')
    .addOption(new Option('--exit-code', `as --plan, and ${exitCodeWords}`).implies({ plan: true }))
    .option('--if-version <version>', 'refuse if the stack has changed since this plan', planVersion)
    .option('-d, --detach', 'do not wait until they run')
    .option(...yes)
    .action(act(rollBackStack))
  add('ls', 'list the stacks').addOption(allNamespacesOption()).action(act(list))
  add('ps <stack>', 'list the tasks of a stack').action(act(ps))
  add('services <stack>', 'list the services of a stack').action(act(services))
  add('rm <stack...>', 'remove all services, secrets, configs and networks of stacks, and wait until their processes have ended')
    .option('-d, --detach', 'do not wait until they have ended')
    .option(...yes)
    .action(act(remove))
}

function addDeployOptions(command: Command): Command {
  return command
    .addOption(modeOption())
    .option('--prune', 'remove services of the stack that the files no longer name, once the others work')
    .option('--no-build', 'use the images that exist instead of building')
    .option('--if-version <version>', 'refuse if the stack has changed since this plan', planVersion)
    .option('-d, --detach', 'do not wait until they run')
}

function modeOption(): Option {
  return new Option('--mode <mode>', 'whose defaults the file gets; the stack remembers it').choices(stackModes)
}

interface StackRow {
  readonly name: string
  readonly services: number
  readonly running: number
  readonly desired: number
}

const stackColumns: readonly Column<StackRow>[] = [
  { head: 'NAME', text: ({ name }) => name },
  { head: 'SERVICES', text: ({ services: number }) => String(number) },
  { head: 'RUNNING', text: ({ running, desired }) => `${running === desired ? '✔' : '○'} ${running}/${desired}` },
]

async function list(session: Session): Promise<ExitCode> {
  const all = await (await session.cluster()).stacks.list(session.call)
  const items = all.items.map((stack) => ({ ...stack, services: stack.services.length }))
  session.output.list({ ...all, items }, stackColumns, ({ name }) => name)
  return exitCodes.done
}

async function services(session: Session, stack: string): Promise<ExitCode> {
  session.output.list(await servicesOf(session, await session.cluster(), stack), serviceColumns, ({ id }) => id)
  return exitCodes.done
}

async function ps(session: Session, stack: string): Promise<ExitCode> {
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
    taskColumns(session.world.clock.wallMs(), items),
    ({ id }) => id,
  )
  return exitCodes.done
}

async function remove(
  session: Session,
  named: readonly string[],
  { detach = false }: { readonly detach?: boolean },
): Promise<ExitCode> {
  const { stacks } = await session.cluster()
  const done = await stacks.remove(named, { ...shownStackCall(session), wait: !detach })
  const { removed, secretsRemoved, configsRemoved, networksRemoved } = done
  const lines = [
    ...removed.map((name) => `- ${name} removed`),
    ...secretsRemoved.map((name) => `- secret ${name} removed`),
    ...configsRemoved.map((name) => `- config ${name} removed`),
    ...networksRemoved.map((name) => `- network ${name} removed`),
    ...done.ended.map(reachedText),
  ]
  const value = { removed, configsRemoved, networksRemoved, ...(secretsRemoved.length > 0 && { secretsRemoved }) }
  session.output.value(value, lines, [...removed, ...secretsRemoved, ...configsRemoved, ...networksRemoved])
  return exitCodes.done
}
