import type { Command } from 'commander'
import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { removeInOrder } from '../../client/stacks/remove.js'
import type { Cluster } from '../../contract/cluster.js'
import type { List } from '../../contract/objects.js'
import type { Config, Secret } from '../../contract/payloads.js'
import type { Service } from '../../contract/service-state.js'
import type { Task } from '../../contract/tasks.js'
import { type Act, addSharedOptions } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { planVersion } from '../flags.js'
import { exitCodeWords } from '../plan-text.js'
import type { Column } from '../print.js'
import type { Session } from '../session.js'
import { serviceColumns } from './service.js'
import type { DeployFlags } from './stack-deploy.js'
import { addFileOptions, printConfig } from './stack-files.js'
import { compare, inSlotOrder, taskColumns } from './task.js'

export function addStackCommands(program: Command, act: Act): void {
  const stack = program.command('stack').description('services that belong together, from one file or several')
  const add = (usage: string, words: string): Command => addSharedOptions(stack.command(usage).description(words))
  const named = add('deploy <stack>', 'create or update what a stack file defines, and wait until its services run')
  addDeployOptions(addFileOptions(named, 'required')).action(act(deploy))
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
    .option('--prune', 'as for deploy')
    .option('--exit-code', exitCodeWords)
    .action(act(plan))
  add('ls', 'list the stacks').action(act(list))
  add('ps <stack>', 'list the tasks of a stack').action(act(ps))
  add('services <stack>', 'list the services of a stack').action(act(services))
  add('rm <stack...>', 'remove all services, secrets, configs and networks of stacks, and wait until their processes have ended')
    .option('-d, --detach', 'do not wait until they have ended')
    .action(act(remove))
}

function addDeployOptions(command: Command): Command {
  return command
    .option('--prune', 'remove services of the stack that the files no longer name, once the others work')
    .option('--no-build', 'use the images that exist instead of building')
    .option('--if-version <version>', 'refuse if the stack has changed since this plan', planVersion)
    .option('-d, --detach', 'do not wait until they run')
}

/** Imports the deploy on first use, because it loads the YAML and validation libraries. */
async function deploy(session: Session, name: string | undefined, flags: DeployFlags): Promise<ExitCode> {
  return await (await import('./stack-deploy.js')).deploy(session, name, flags)
}

async function plan(session: Session, name: string | undefined, flags: DeployFlags): Promise<ExitCode> {
  return await (await import('./stack-plan.js')).planStack(session, name, flags)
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

/** Docker's label, written here too so that listing stacks does not load the YAML reader; a test holds the two equal. */
export const stackLabel = 'com.docker.stack.namespace'

async function list(session: Session): Promise<ExitCode> {
  const all = await (await session.cluster()).services.list({}, session.call)
  const rows = new Map<string, StackRow>()
  for (const service of all.items) {
    const { spec, running } = service
    const desired = expectedToRun(service)
    const name = spec.labels?.[stackLabel]
    if (name === undefined) continue
    const row = rows.get(name) ?? { name, services: 0, running: 0, desired: 0 }
    rows.set(name, { name, services: row.services + 1, running: row.running + running, desired: row.desired + desired })
  }
  const items = [...rows.values()].sort((a, b) => compare(a.name, b.name))
  session.output.list({ ...all, items }, stackColumns, ({ name }) => name)
  return exitCodes.done
}

/** A job's completed tasks are not missing, nor are those of a job that waits for its schedule. */
function expectedToRun({ job, running, desired }: Service): number {
  if (job === undefined) return desired
  return job.state === 'running' || job.state === 'failed' ? Math.max(running, desired - job.completed) : running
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
  const stacks = [...new Set(named)]
  const cluster = await session.cluster()
  // Look up all stacks before removing any, so that a typo removes nothing.
  const found = await Promise.all(stacks.map((stack) => partsOf(session, cluster, stack)))
  const services = found.flatMap((parts) => parts.services)
  const configs = found.flatMap((parts) => parts.configs).map(({ id, name }) => ({ kind: 'configs' as const, id, name }))
  const secrets = found.flatMap((parts) => parts.secrets).map(({ id, name }) => ({ kind: 'secrets' as const, id, name }))
  const networksRemoved: string[] = []
  const removed: Record<'services' | 'secrets' | 'configs', string[]> = { services: [], secrets: [], configs: [] }
  const names = (): string[] => [...removed.services, ...removed.secrets, ...removed.configs, ...networksRemoved]
  const failed = (name: string | undefined, error: unknown): never => {
    session.output.say(`removed so far: ${names().join(', ') || 'nothing'}${name ? `; ${name} failed: ${messageOf(error)}` : ''}`)
    throw error
  }
  // Remove services first, because a config in use cannot be removed.
  const ended = await removeInOrder(session, services, { detach }, (name) => removed.services.push(name)).catch(
    (error: unknown) => failed(undefined, error),
  )
  for (const { kind, id, name } of [...secrets, ...configs]) {
    await cluster[kind].remove(id, session.call).catch((error: unknown) => failed(name, error))
    removed[kind].push(name)
  }
  // The stack's networks are removed too, unless other services use them.
  for (const stack of stacks) networksRemoved.push(...(await removeNetworks(session, cluster, stack)))
  const lines = [
    ...removed.services.map((name) => `- ${name} removed`),
    ...removed.secrets.map((name) => `- secret ${name} removed`),
    ...removed.configs.map((name) => `- config ${name} removed`),
    ...networksRemoved.map((name) => `- network ${name} removed`),
    ...ended,
  ]
  const value = {
    removed: removed.services,
    configsRemoved: removed.configs,
    networksRemoved,
    ...(secrets.length > 0 && { secretsRemoved: removed.secrets }),
  }
  session.output.value(value, lines, names())
  return exitCodes.done
}

/** The stack's services, secrets and configs. An interrupted deploy may have left no service. */
async function partsOf(
  { call }: Session,
  cluster: Cluster,
  stack: string,
): Promise<{ readonly services: readonly Service[]; readonly secrets: readonly Secret[]; readonly configs: readonly Config[] }> {
  const filter = { labels: { [stackLabel]: stack } }
  const [services, configs] = [await cluster.services.list(filter, call), await cluster.configs.list(filter, call)]
  const { items: secrets } = await cluster.secrets.list(filter, call)
  const isEmpty = secrets.length === 0 && services.items.length === 0 && configs.items.length === 0
  if (isEmpty && (await cluster.networks.list(filter, call)).items.length === 0) throw noSuchStack(stack)
  const sorted = [...services.items].sort((a, b) => compare(a.name, b.name))
  return { services: sorted, secrets, configs: [...configs.items].sort((a, b) => compare(a.name, b.name)) }
}

/** Returns the names of the removed networks. A network that another stack's service uses stays. */
async function removeNetworks({ output, call }: Session, cluster: Cluster, stack: string): Promise<readonly string[]> {
  const removed: string[] = []
  const { items } = await cluster.networks.list({ labels: { [stackLabel]: stack } }, call)
  for (const { id, name } of items) {
    try {
      await cluster.networks.remove(id, call)
      removed.push(name)
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_PRECONDITION')) throw error
      output.say(`network ${name} stays: ${messageOf(error)}`)
    }
  }
  return removed
}

async function servicesOf(session: Session, cluster: Cluster, stack: string): Promise<List<Service>> {
  const found = await cluster.services.list({ labels: { [stackLabel]: stack } }, session.call)
  if (found.items.length > 0) return { ...found, items: [...found.items].sort((a, b) => compare(a.name, b.name)) }
  throw noSuchStack(stack)
}

function noSuchStack(stack: string): SkeinError<'ERR_SKEIN_NOT_FOUND'> {
  const words = `no stack "${stack}"; skein stack ls lists what there is`
  return new SkeinError('ERR_SKEIN_NOT_FOUND', words, { kind: 'stack', ref: stack })
}
