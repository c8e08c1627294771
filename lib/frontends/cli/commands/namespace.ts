import { type Command, InvalidArgumentError } from 'commander'
import { memory } from '../../../base/text/size-text.js'
import { parseMemoryBytes } from '../../../features/stacks/compose/values/memory.js'
import { listOf } from '../../../model/nodes/host-measures.js'
import { invalidOption } from '../../../model/options.js'
import { contentLine } from '../../../model/tenants/namespace.js'
import type { ResourceDefaults, SettingsChange } from '../../../model/tenants/namespace-settings.js'
import type { QuotaUse } from '../../../model/tenants/quota.js'
import { settingGroups } from '../../../model/tenants/tenant.js'
import { invalid } from '../../../model/validate.js'
import type { Namespace, NamespaceDetail } from '../../../protocol/contract/namespaces.js'
import { type Act, addSharedOptions } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { count, cpus, gathered, integer, memoryBytes, pair, pairOf } from '../flags.js'
import { type Column, createdColumn, labelsColumn, labelTexts } from '../print/print.js'
import type { Session } from '../session.js'
import { removeEach } from './remove-each.js'

/** The flags of lists, by the field that they set. An update has `--…-add` and `--…-rm`. */
const lists = {
  allow: { flag: 'allow', value: 'group', words: `closed settings that it may use: ${settingGroups.join(', ')}` },
  hosts: { flag: 'host', value: 'name', words: 'host name for its routes, such as shop.example.com or *.shop.example.com' },
  ports: { flag: 'port', value: 'range', words: 'ports that it may publish, such as 8080 or 8000-8099' },
} as const

/** Short forms of `--quota`. */
const quotaFlags = [
  { flag: 'cpus', field: 'cpus', parse: quotaAmount, words: 'quota of the CPUs that its tasks reserve' },
  { flag: 'memory', field: 'memoryBytes', parse: memoryBytes, words: 'quota of the memory that its tasks reserve, such as 8G' },
  { flag: 'tasks', field: 'tasks', parse: count, words: 'quota of its tasks' },
] as const

const defaultFlags = [
  { flag: 'default-reserve-cpu', field: 'reserveCpus', parse: cpus, words: 'CPUs reserved for a task that reserves none' },
  { flag: 'default-reserve-memory', field: 'reserveMemoryBytes', parse: memoryBytes, words: 'the same for memory' },
  { flag: 'default-limit-cpu', field: 'limitCpus', parse: cpus, words: 'CPU limit of a task that sets none' },
  { flag: 'default-limit-memory', field: 'limitMemoryBytes', parse: memoryBytes, words: 'the same for memory' },
  { flag: 'default-limit-pids', field: 'limitPids', parse: count, words: 'the same for processes and threads' },
] as const satisfies readonly { readonly field: keyof ResourceDefaults; readonly [other: string]: unknown }[]

type Flags = Readonly<Record<string, unknown>>

export function addNamespaceCommands(program: Command, act: Act): void {
  const namespace = program.command('namespace').description('walled parts of the cluster, one for each team')
  const add = (usage: string, words: string): Command => addSharedOptions(namespace.command(usage).description(words))
  const creating = add('create <name>', 'make a namespace').option('--label <key=value>', 'label; may be repeated', pair)
  for (const { flag, value, words } of Object.values(lists))
    creating.option(`--${flag} <${value}>`, `${words}; may be repeated`, items)
  creating.option('--adopt <id>', 'give it the volumes and copies of an earlier namespace of this name')
  addAmounts(creating).action(act(create))
  add('ls', 'list the namespaces').action(act(list))
  add('inspect <name>', 'the settings of one namespace, and its use beside each quota').action(act(inspect))
  const updating = add('update <name>', 'change a namespace; none removes a default, or restores the default of a quota')
    .option('--label-add <key=value>', 'add or change a label; may be repeated', pair)
    .option('--label-rm <key>', 'remove a label', gathered)
  for (const { flag, value, words } of Object.values(lists))
    updating.option(`--${flag}-add <${value}>`, words, items).option(`--${flag}-rm <${value}>`, 'take that back', items)
  addAmounts(updating).action(act(update))
  add('rm <name...>', 'remove namespaces, which must be empty without --purge')
    .option('--purge', 'also remove all that they hold, including the data in their volumes')
    .option('--plan', 'with --purge: list what would go, and change nothing')
    .option('-d, --detach', 'with --purge: return once the leader has begun')
    .action(act(remove))
}

function addAmounts(command: Command): Command {
  for (const { flag, parse, words } of [...quotaFlags, ...defaultFlags])
    command.option(`--${flag} <amount>`, words, (text: string) => (text === 'none' ? text : parse(text)))
  return command
    .option(
      '--quota <name=amount>',
      'any quota that inspect lists, such as services=50 or secretBytes=4M; may be repeated',
      quotaPair,
    )
    .option('--priority-max <number>', 'the highest priority of its services (default: 0)', integer)
    .option('--weight <number>', 'its part of a full cluster, relative to other namespaces (default: 1)', weight)
}

function items(text: string, before: readonly string[] = []): readonly string[] {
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
  throw new InvalidArgumentError('Expected a number above 0, as 2 or 0.5.')
}

/** The manager validates the names and amounts. */
function amountsOf(flags: Flags): SettingsChange {
  const valuesOf = (rows: readonly { readonly flag: string; readonly field: string }[]) =>
    Object.fromEntries(
      rows.flatMap(({ flag, field }) => {
        const value = flags[flag.replace(/-(.)/g, (_dash, letter: string) => letter.toUpperCase())]
        return value === undefined ? [] : [[field, value === 'none' ? null : value]]
      }),
    )
  const [quota, defaults] = [{ ...(flags.quota as Flags), ...valuesOf(quotaFlags) }, valuesOf(defaultFlags)]
  return {
    ...(Object.keys(quota).length > 0 && { quota }),
    ...(Object.keys(defaults).length > 0 && { defaults }),
    ...(flags.priorityMax !== undefined && { priorityMax: flags.priorityMax as number }),
    ...(flags.weight !== undefined && { weight: flags.weight as number }),
  }
}

async function create(session: Session, name: string, flags: Flags): Promise<ExitCode> {
  const given = Object.entries(lists).flatMap(([field, { flag }]) => (flags[flag] ? [[field, flags[flag]] as const] : []))
  const labels = (flags.label ?? {}) as Readonly<Record<string, string>>
  const spec = {
    name,
    labels,
    ...Object.fromEntries(given),
    ...amountsOf(flags),
    ...(typeof flags.adopt === 'string' && { adopt: flags.adopt }),
  }
  const made = await (await session.cluster()).namespaces.create(spec, session.call)
  session.output.value(made, `${name} is made`, name)
  for (const { id, volumes, nodeNames } of made.earlier ?? [])
    session.output.say([
      `warning: an earlier namespace ${name} has left the volumes ${listOf(volumes)} on ${listOf(nodeNames)}; this one starts without them`,
      `To give them back, run: skein namespace rm ${name}, then repeat this command with --adopt ${id}`,
    ])
  return exitCodes.done
}

async function update(session: Session, name: string, flags: Flags): Promise<ExitCode> {
  const { namespaces } = await session.cluster()
  const was = await namespaces.get(name, session.call)
  const changed = Object.entries(lists).flatMap(([field, { flag }]) => {
    const [added = [], removed = []] = [flags[`${flag}Add`], flags[`${flag}Rm`]] as (readonly string[] | undefined)[]
    const own: readonly string[] = was[field as keyof typeof lists] ?? []
    const missing = removed.find((item) => !own.includes(item))
    if (missing !== undefined)
      throw invalid(`--${flag}-rm`, `${name} has ${own.join(', ') || 'none'}, and not ${missing}`, missing)
    const next = [...own.filter((item) => !removed.includes(item)), ...added]
    return added.length + removed.length === 0 ? [] : [[field, next] as const]
  })
  const unlabelled = Object.fromEntries(((flags.labelRm ?? []) as readonly string[]).map((key) => [key, null]))
  const labels = { ...unlabelled, ...(flags.labelAdd as Readonly<Record<string, string>>) }
  // A list is sent whole, so it must not overwrite another admin's change.
  const guard = changed.length > 0 && { version: was.version }
  const now = await namespaces.update(
    name,
    { labels, ...Object.fromEntries(changed), ...amountsOf(flags), ...guard },
    session.call,
  )
  session.output.value(now, `${name} is updated`, name)
  return exitCodes.done
}

async function list(session: Session): Promise<ExitCode> {
  const namespaces = await (await session.cluster()).namespaces.list({}, session.call)
  const columns: readonly Column<Namespace>[] = [
    { head: 'NAME', text: ({ name, isPurging }) => (isPurging ? `${name} (being removed)` : name) },
    { head: 'CPUS', text: ({ quota }) => String(quota?.cpus ?? '') },
    { head: 'MEMORY', text: ({ quota }) => (quota?.memoryBytes === undefined ? '' : memory(quota.memoryBytes)) },
    { head: 'HOSTS', text: ({ hosts = [] }) => hosts.join(',') },
    { head: 'PORTS', text: ({ ports = [] }) => ports.join(',') },
    { head: 'ALLOWED', text: ({ allow = [] }) => allow.join(',') },
    createdColumn(session.world.clock.wallMs()),
    labelsColumn,
  ]
  session.output.list(namespaces, columns, ({ name }) => name)
  return exitCodes.done
}

async function inspect(session: Session, name: string): Promise<ExitCode> {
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
  isPurging,
}: NamespaceDetail): string[] {
  const shown = defaultFlags.flatMap(({ flag, field }) => {
    const amount = defaults[field]
    return amount === undefined ? [] : `${flag.replace('default-', '')} ${field.endsWith('Bytes') ? memory(amount) : amount}`
  })
  const walled = { allowed: allow, hosts, ports, defaults: shown, 'priority-max': [priorityMax], weight: [weight] }
  const rows = {
    name: [name],
    ...(isPurging && { state: ['being removed'] }),
    labels: labelTexts(labels),
    ...(name === 'default' ? { allowed: ['everything'] } : walled),
  }
  return Object.entries(rows).map(([head, values = []]) => `${head.padEnd(14)}${values.join(', ') || 'none'}`)
}

function usageLines({ usage }: NamespaceDetail): string[] {
  const amount = (value: number | undefined, unit: QuotaUse['unit']): string =>
    value === undefined ? '-' : unit === 'bytes' ? memory(value) : String(value)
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

async function remove(session: Session, names: readonly string[], { purge, plan, detach }: Flags): Promise<ExitCode> {
  if (plan && !purge) throw invalidOption('plan', '--plan lists what a purge would remove; add --purge', undefined)
  const { namespaces } = await session.cluster()
  if (!purge) return removeEach(session, names, (name) => namespaces.remove(name, session.call))
  // All names are looked up first, so that a typo removes nothing.
  const all = await Promise.all(
    [...new Set(names)].map(async (name) => ({ name, contents: await namespaces.contents(name, session.call) })),
  )
  const linesWith = (words: string) =>
    all.flatMap(({ name, contents }) => [
      `${name} ${words}${contents.length > 0 ? ', with:' : ''}`,
      ...contents.map((each) => `  ${contentLine(each)}`),
    ])
  if (plan) session.output.value({ namespaces: all }, linesWith('would be removed'), names)
  else {
    await Promise.all(all.map(({ name }) => namespaces.remove(name, { ...session.call, purge: true, wait: !detach })))
    session.output.value({ removed: names, namespaces: all }, linesWith(detach ? 'is being removed' : 'is removed'), names)
  }
  return exitCodes.done
}
