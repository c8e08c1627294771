/** `skein namespace`: manages namespaces, which isolate teams, with their quotas, resource defaults and permissions. */

import { type Command, InvalidArgumentError } from 'commander'
import { listSome } from '../../../base/text/list-some.js'
import { formatMemory } from '../../../base/text/size-text.js'
import { parseMemoryBytes } from '../../../features/stacks/compose/values/memory.js'
import { invalidOption } from '../../../model/options.js'
import { contentLine } from '../../../model/tenants/namespace.js'
import type { ResourceDefaults, SettingsChange } from '../../../model/tenants/namespace-settings.js'
import type { QuotaUse } from '../../../model/tenants/quota.js'
import { settingGroups } from '../../../model/tenants/tenant.js'
import { invalidSpecError } from '../../../model/validate.js'
import type { Namespace, NamespaceDetail } from '../../../protocol/contract/namespaces.js'
import { addSharedOptions, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { collectPairs, collectValues, count, cpus, integer, memoryBytes, pairOf } from '../flags.js'
import { addExamples } from '../help/examples.js'
import { type Column, createdColumn, labelsColumn, labelTexts } from '../print/print.js'
import type { CliSession } from '../session.js'
import { removeEach } from './remove-each.js'

/** The flags for list-valued settings, by the field that they set. `update` has `--…-add` and `--…-rm` variants. */
const lists = {
  allow: { flag: 'allow', value: 'group', description: `restricted settings to allow: ${settingGroups.join(', ')}` },
  hosts: {
    flag: 'host',
    value: 'name',
    description: 'host name that routes may use, such as shop.example.com or *.shop.example.com',
  },
  ports: { flag: 'port', value: 'range', description: 'ports that services may publish, such as 8080 or 8000-8099' },
} as const

/** Short forms of `--quota`. */
const quotaFlags = [
  { flag: 'cpus', field: 'cpus', parse: quotaAmount, description: 'quota for total reserved CPUs' },
  { flag: 'memory', field: 'memoryBytes', parse: memoryBytes, description: 'quota for total reserved memory, such as 8G' },
  { flag: 'tasks', field: 'tasks', parse: count, description: 'maximum number of tasks' },
] as const

const defaultFlags = [
  { flag: 'default-reserve-cpu', field: 'reserveCpus', parse: cpus, description: 'default CPU reservation per task' },
  {
    flag: 'default-reserve-memory',
    field: 'reserveMemoryBytes',
    parse: memoryBytes,
    description: 'default memory reservation per task',
  },
  { flag: 'default-limit-cpu', field: 'limitCpus', parse: cpus, description: 'default CPU limit per task' },
  { flag: 'default-limit-memory', field: 'limitMemoryBytes', parse: memoryBytes, description: 'default memory limit per task' },
  {
    flag: 'default-limit-pids',
    field: 'limitPids',
    parse: count,
    description: 'default limit on processes and threads per task',
  },
] as const satisfies readonly { readonly field: keyof ResourceDefaults; readonly [other: string]: unknown }[]

type Flags = Readonly<Record<string, unknown>>

export function addNamespaceCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein namespace create shop --host shop.example.com --cpus 4',
    'skein namespace ls',
    'skein namespace inspect shop',
    'skein namespace update shop --host-add www.example.com',
    'skein namespace rm shop --purge --plan',
  ])
  const namespace = program.command('namespace').description('manage namespaces, which isolate teams and set their quotas')
  const add = (usage: string, description: string): Command => addSharedOptions(namespace.command(usage).description(description))
  const creating = add('create <name>', 'create a namespace').option(
    '--label <key=value>',
    'set a label; may be repeated',
    collectPairs,
  )
  for (const { flag, value, description } of Object.values(lists))
    creating.option(`--${flag} <${value}>`, `${description}; may be repeated`, collectCommaSeparated)
  creating.option('--adopt <id>', 'adopt the volumes and snapshots of a removed namespace with the same name')
  addAmounts(creating).action(withSession(create))
  add('ls', 'list namespaces').action(withSession(list))
  add('inspect <name>', 'show the settings and quota usage of a namespace').action(withSession(inspect))
  const updating = add('update <name>', 'update a namespace; the value none removes a default or resets a quota')
    .option('--label-add <key=value>', 'add or change a label; may be repeated', collectPairs)
    .option('--label-rm <key>', 'remove a label', collectValues)
  for (const { flag, value, description } of Object.values(lists))
    updating
      .option(`--${flag}-add <${value}>`, description, collectCommaSeparated)
      .option(`--${flag}-rm <${value}>`, 'remove an entry added with the matching -add option', collectCommaSeparated)
  addAmounts(updating).action(withSession(update))
  add('rm <name...>', 'remove namespaces; they must be empty unless you use --purge')
    .option('--purge', 'also remove all their resources, including volume data')
    .option('--plan', 'with --purge: list what would be removed (dry run)')
    .option('-d, --detach', 'with --purge: exit as soon as the removal has started')
    .action(withSession(remove))
}

function addAmounts(command: Command): Command {
  for (const { flag, parse, description } of [...quotaFlags, ...defaultFlags])
    command.option(`--${flag} <amount>`, description, (text: string) => (text === 'none' ? text : parse(text)))
  return command
    .option(
      '--quota <name=amount>',
      'set any quota listed by skein namespace inspect, such as services=50 or secretBytes=4M; may be repeated',
      quotaPair,
    )
    .option('--priority-max <number>', 'maximum service priority (default: 0)', integer)
    .option('--weight <number>', 'share of capacity when the cluster is full, relative to other namespaces (default: 1)', weight)
    .option('--block-metadata', "keep containers and builds from reaching a cloud's metadata service, as a new namespace does")
    .option('--no-block-metadata', 'let them reach it')
}

function collectCommaSeparated(text: string, before: readonly string[] = []): readonly string[] {
  return [...before, ...text.toLowerCase().split(',')]
}

function quotaAmount(text: string): number {
  const amount = /^\d{1,15}(?:\.\d{1,9})?$/.test(text) ? Number(text) : parseMemoryBytes(text)
  if (amount !== undefined) return amount
  throw new InvalidArgumentError('Expected a number, a size such as 512M, or none.')
}

function quotaPair(text: string, before: Flags = {}): Flags {
  const [name, amount] = pairOf(text)
  return { ...before, [name]: amount === 'none' ? null : quotaAmount(amount) }
}

function weight(text: string): number {
  if (/^\d{1,4}(?:\.\d{1,3})?$/.test(text) && Number(text) > 0) return Number(text)
  throw new InvalidArgumentError('Expected a number above 0, such as 2 or 0.5.')
}

/**
 * Converts the quota, default and policy flags to a settings change, in which `null` resets a value. The manager validates the
 * names and amounts.
 */
function amountsOf(flags: Flags): SettingsChange {
  const valuesOf = (rows: readonly { readonly flag: string; readonly field: string }[]) =>
    Object.fromEntries(
      rows.flatMap(({ flag, field }) => {
        const value = flags[flag.replace(/-(.)/g, (_dash, letter: string) => letter.toUpperCase())]
        return value === undefined ? [] : [[field, value === 'none' ? null : value]]
      }),
    )
  const quota = { ...(flags.quota as Flags), ...valuesOf(quotaFlags) }
  const defaults = valuesOf(defaultFlags)
  return {
    ...(Object.keys(quota).length > 0 && { quota }),
    ...(Object.keys(defaults).length > 0 && { defaults }),
    ...(flags.priorityMax !== undefined && { priorityMax: flags.priorityMax as number }),
    ...(flags.weight !== undefined && { weight: flags.weight as number }),
    ...(flags.blockMetadata !== undefined && { blockMetadata: flags.blockMetadata as boolean }),
  }
}

async function create(session: CliSession, name: string, flags: Flags): Promise<ExitCode> {
  const input = Object.entries(lists).flatMap(([field, { flag }]) => (flags[flag] ? [[field, flags[flag]] as const] : []))
  const labels = (flags.label ?? {}) as Readonly<Record<string, string>>
  const spec = {
    name,
    labels,
    ...Object.fromEntries(input),
    ...amountsOf(flags),
    ...(typeof flags.adopt === 'string' && { adopt: flags.adopt }),
  }
  const made = await (await session.cluster()).namespaces.create(spec, { ...session.call, onWarning: session.output.warn })
  session.output.value(made, `created namespace ${name}`, name)
  for (const { id, volumes, nodeNames } of made.earlier ?? [])
    session.output.print([
      `warning: an earlier namespace ${name} has left the volumes ${listSome(volumes)} on ${listSome(nodeNames)}; this one starts without them`,
      `To reuse them, run: skein namespace rm ${name}, then repeat this command with --adopt ${id}`,
    ])
  return exitCodes.done
}

async function update(session: CliSession, name: string, flags: Flags): Promise<ExitCode> {
  const { namespaces } = await session.cluster()
  const was = await namespaces.get(name, session.call)
  const changed = Object.entries(lists).flatMap(([field, { flag }]) => {
    const [added = [], removed = []] = [flags[`${flag}Add`], flags[`${flag}Rm`]] as (readonly string[] | undefined)[]
    const own: readonly string[] = was[field as keyof typeof lists] ?? []
    const missing = removed.find((item) => !own.includes(item))
    if (missing !== undefined)
      throw invalidSpecError(`--${flag}-rm`, `${name} has ${own.join(', ') || 'none'}, and not ${missing}`, missing)
    const next = [...own.filter((item) => !removed.includes(item)), ...added]
    return added.length + removed.length === 0 ? [] : [[field, next] as const]
  })
  const unlabelled = Object.fromEntries(((flags.labelRm ?? []) as readonly string[]).map((key) => [key, null]))
  const labels = { ...unlabelled, ...(flags.labelAdd as Readonly<Record<string, string>>) }
  // A list is replaced as a whole, so make the update conditional. It could otherwise overwrite another admin's change.
  const versionCondition = changed.length > 0 && { version: was.version }
  const now = await namespaces.update(
    name,
    { labels, ...Object.fromEntries(changed), ...amountsOf(flags), ...versionCondition },
    session.call,
  )
  session.output.value(now, `updated namespace ${name}`, name)
  return exitCodes.done
}

async function list(session: CliSession): Promise<ExitCode> {
  const namespaces = await (await session.cluster()).namespaces.list({}, session.call)
  const columns: readonly Column<Namespace>[] = [
    { head: 'NAME', text: ({ name, isPurging }) => (isPurging ? `${name} (being removed)` : name) },
    { head: 'CPUS', text: ({ quota }) => String(quota?.cpus ?? '') },
    { head: 'MEMORY', text: ({ quota }) => (quota?.memoryBytes === undefined ? '' : formatMemory(quota.memoryBytes)) },
    { head: 'HOSTS', text: ({ hosts = [] }) => hosts.join(',') },
    { head: 'PORTS', text: ({ ports = [] }) => ports.join(',') },
    { head: 'ALLOWED', text: ({ allow = [] }) => allow.join(',') },
    createdColumn(session.deps.clock.wallMs()),
    labelsColumn,
  ]
  session.output.list(namespaces, columns, ({ name }) => name)
  return exitCodes.done
}

async function inspect(session: CliSession, name: string): Promise<ExitCode> {
  const found = await (await session.cluster()).namespaces.get(name, session.call)
  session.output.value(found, [...settingLines(found), '', ...usageLines(found)], name)
  return exitCodes.done
}

function settingLines({
  name,
  labels,
  allow,
  hosts,
  ports,
  defaults = {},
  priorityMax = 0,
  weight = 1,
  blockMetadata,
  isPurging,
}: NamespaceDetail): string[] {
  const displayed = defaultFlags.flatMap(({ flag, field }) => {
    const amount = defaults[field]
    return amount === undefined
      ? []
      : `${flag.replace('default-', '')} ${field.endsWith('Bytes') ? formatMemory(amount) : amount}`
  })
  const policy = { allowed: allow, hosts, ports, defaults: displayed, 'priority-max': [priorityMax], weight: [weight] }
  const rows = {
    name: [name],
    ...(isPurging && { state: ['being removed'] }),
    labels: labelTexts(labels),
    ...(name === 'default' ? { allowed: ['everything'] } : policy),
    ...(blockMetadata && { metadata: ['blocked'] }),
  }
  return Object.entries(rows).map(([head, values = []]) => `${head.padEnd(14)}${values.join(', ') || 'none'}`)
}

function usageLines({ usage }: NamespaceDetail): string[] {
  const amount = (value: number | undefined, unit: QuotaUse['unit']): string =>
    value === undefined ? '-' : unit === 'bytes' ? formatMemory(value) : String(value)
  const rows = Object.entries(usage).map(([name, { unit, used, limit, reclaims }]) => [
    name,
    amount(used, unit),
    amount(limit, unit),
    reclaims,
  ])
  const width = Math.max(...Object.keys(usage).map(({ length }) => length)) + 2
  return [['QUOTA', 'USED', 'LIMIT', 'GIVES WAY'], ...rows].map(([name = '', used = '', limit = '', reclaims = '']) =>
    (name.padEnd(width) + used.padEnd(12) + limit.padEnd(12) + reclaims).trimEnd(),
  )
}

async function remove(session: CliSession, names: readonly string[], { purge, plan, detach }: Flags): Promise<ExitCode> {
  if (plan && !purge) throw invalidOption('plan', '--plan lists what a purge would remove; add --purge', undefined)
  const { namespaces } = await session.cluster()
  if (!purge) return removeEach(session, names, (name) => namespaces.remove(name, session.call))
  // All names are looked up first, so that a typo removes nothing.
  const all = await Promise.all(
    [...new Set(names)].map(async (name) => ({ name, contents: await namespaces.contents(name, session.call) })),
  )
  const linesWith = (status: string) =>
    all.flatMap(({ name, contents }) => [
      `${name} ${status}${contents.length > 0 ? ', with:' : ''}`,
      ...contents.map((each) => `  ${contentLine(each)}`),
    ])
  if (plan) session.output.value({ namespaces: all }, linesWith('would be removed'), names)
  else {
    await Promise.all(all.map(({ name }) => namespaces.remove(name, { ...session.call, purge: true, wait: !detach })))
    session.output.value({ removed: names, namespaces: all }, linesWith(detach ? 'is being removed' : 'is removed'), names)
  }
  return exitCodes.done
}
