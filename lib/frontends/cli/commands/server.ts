/**
 * `skein server add`, `ls`, `rm` and `install`: parse the flags, ask the user to confirm the plan, and call the installer in
 * `frontends/servers`. The commands that use SSH act on a context: a cluster's credential and SSH targets, saved under a name on
 * the user's machine.
 */

import { resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { textOfStdin } from '../../../base/text/decode-text.js'
import { invalidOption } from '../../../model/options.js'
import type { ChangeOptions, ListedServer, ServerChange, ServerContext, ServerPlan, ServerSettings } from '../../servers/index.js'
import { repeatedFlags, sharedFlags } from '../../servers/shared-flags.js'
import { formatOption, type WithSession } from '../command.js'
import { changeContexts, checkContextName, chosenContext, readContexts, type SavedContext } from '../contexts.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { collectPairs, collectValues, timeout } from '../flags.js'
import { addExamples } from '../help/examples.js'
import { passphraseOf } from '../passphrase.js'
import type { Column } from '../print/print.js'
import type { CliSession } from '../session.js'
import { cautionOf, rebuildPrinter } from './data/rebuild.js'
import { addRestoreFlags, type RestoreFlags, targetOf } from './data/restore-flags.js'

export interface ServerFlags {
  readonly sshConfig?: string
  readonly newContext?: string
  readonly yes?: boolean
  readonly plan?: boolean
}

interface InstallFlags extends ServerFlags {
  readonly node?: string
  readonly env?: readonly string[]
  readonly unset?: readonly string[]
}

const importInstaller = () => import('../../servers/index.js')

export function addServerCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein server add admin@h1 admin@h2 admin@h3',
    'skein server ls',
    'skein server upgrade --plan',
    'skein server rm h3',
    'skein server install --found',
  ])
  const server = program.command('server').description('install and manage skein on Linux servers over SSH')
  const up = program.commands.find((command) => command.name() === 'up') as Command
  const add = remoteCommand(
    server,
    'add [target...]',
    "install skein on user@host, and join the current context's cluster or bootstrap a new one",
  )
    .option('--new-context <name>', 'bootstrap or adopt a different cluster, and save it as a context with this name')
    .option('--advertise <target=address>', 'address that other servers use to reach a server; may be repeated', collectPairs)
    .option('--no-firewall', 'do not add ufw firewall rules')
    .addOption(routedOption())
  withSettings(withPlan(addRestoreFlags(add)), up).action(withSession(addAll))
  remoteCommand(server, 'ls', 'list servers and their nodes')
    .option('-q, --quiet', 'only print SSH targets')
    .action(withSession(list))
  withPlan(remoteCommand(server, 'rm <server...>', 'remove servers from the cluster and uninstall skein, keeping their data'))
    .option('--purge', 'also delete the data directory, settings and cluster volumes on the servers')
    .option(
      '--force',
      'remove a server even if it is unresponsive, has bound data (also on the last servers), or runs a service that fits nowhere else',
    )
    .action(withSession(remove))
  server
    .command('found-from-run', { hidden: true })
    .description('the part of skein server add --restore that runs on the first server')
    .requiredOption('--dir <dir>', 'the new data directory')
    .requiredOption('--name <name>', "the first manager's name")
    .action(
      withSession(async (session, flags: { dir: string; name: string }) =>
        (await import('./data/rebuild-here.js')).bootstrapFromStdin(session, flags),
      ),
    )
  const local = server
    .command('install')
    .description('install skein on this machine without prompting, for cloud-init and Ansible')
    .option('--found', 'bootstrap a new cluster')
    .option('--join-stdin', 'read the join string from stdin (or env SKEIN_JOIN)')
    .option('--name <name>', 'node name (default: the host name)')
    .option('--advertise <address>', 'address that other servers use to reach this one')
    .addOption(routedOption())
    .addOption(formatOption())
  withSettings(withPlan(local), up).action(withSession(install))
}

/** Adds a subcommand with the flags needed to reach a context's servers over SSH. */
export function remoteCommand(server: Command, usage: string, description: string): Command {
  return server
    .command(usage)
    .description(description)
    .option('--context <name>', 'context to use; see skein context ls (env SKEIN_CONTEXT)')
    .option('--ssh-config <file>', "SSH config file (default: the context's, or ~/.ssh/config)")
    .option('--timeout <duration>', 'maximum time to wait, such as 10m', timeout)
    .addOption(formatOption())
}

export function routedOption(): Option {
  return new Option('--routed', 'install WireGuard for routed networks (default: if the cluster has one)')
}

export function withPlan(command: Command): Command {
  return command
    .option('-y, --yes', 'do not prompt for confirmation')
    .option('--plan', 'show the planned changes without applying them (dry run)')
}

export function withNode(command: Command): Command {
  return command
    .option('--node <file>', "Node archive or binary for Linux (default: the server's own Node, or a download)")
    .option('--node-mirror <url>', 'download Node from this mirror instead of https://nodejs.org/dist')
    .option('--node-sha256 <sum>', 'expected SHA-256 checksum of the Node file or download, instead of the pinned one')
}

/** Adds the flags of `skein up` that apply to every server. Values are validated by its parsers, but are passed on as text. */
function withSettings(command: Command, up: Command): Command {
  withNode(command).optionsGroup('Settings applied to every server:')
  for (const name of sharedFlags) {
    const { flags, description, parseArg, required } = up.options.find(({ long }) => long === `--${name}`) as Option
    const option = new Option(
      flags,
      name === 'acme-email' ? "contact email for ordering TLS certificates (from Let's Encrypt by default)" : description,
    )
    const check = (text: string, before: string | readonly string[] = []) => {
      parseArg?.(text, undefined)
      return repeatedFlags.includes(name) ? [before, text].flat() : text
    }
    command.addOption(required ? option.argParser(check) : option)
  }
  return command
    .option('--env <name>', 'pass this environment variable from your shell to the peers; may be repeated', collectValues)
    .option('--unset <name>', 'remove a setting or a variable, such as acme-directory; may be repeated', collectValues)
}

/** Collects the flags and environment variables for the servers' peers. A `null` value removes a setting. */
function settingsOf({ deps }: CliSession, flags: InstallFlags): ServerSettings {
  const flagValue = (name: string) => Reflect.get(flags, new Option(`--${name}`).attributeName())
  const unset = (flags.unset ?? []).map((name) => [name.replace(/^--/, ''), null] as const)
  const isFlag = ([name]: readonly [string, null]) => /^[a-z][a-z-]*$/.test(name)
  const names = [
    ...(flags.env ?? []),
    ...(flagValue('acme-eab-kid') && deps.env.SKEIN_ACME_EAB_HMAC_KEY ? ['SKEIN_ACME_EAB_HMAC_KEY'] : []),
  ]
  if (names.some((name) => deps.env[name] === undefined))
    throw invalidOption('env', 'env: expected the name of a variable that is set in this shell, without its value', undefined)
  return {
    flags: Object.fromEntries([
      ...unset.filter(isFlag),
      ...sharedFlags.flatMap((name) => (flagValue(name) === undefined ? [] : [[name, flagValue(name)]])),
    ]),
    env: Object.fromEntries([...unset.filter((each) => !isFlag(each)), ...names.map((name) => [name, deps.env[name]])]),
  }
}

/**
 * Builds the installer's options: the selected context, and callbacks that confirm the plan, print progress and save changes to
 * the context.
 */
export function serverOptions(
  session: CliSession,
  flags: ServerFlags,
  { isAdding = false, keepsCurrent = false } = {},
): ChangeOptions & { readonly context: ServerContext | undefined } {
  const { deps, options, output, signal } = session
  const { contexts } = readContexts(deps)
  const newName = flags.newContext === undefined ? undefined : checkContextName(flags.newContext)
  const stored = newName === undefined ? chosenContext(deps, options) : contexts.find(({ name }) => name === newName)
  // A connection string given by flag or variable instead of a saved context. No context is saved for it.
  const direct =
    stored === undefined && newName === undefined ? (options.connect ?? (deps.env.SKEIN_CONNECT || undefined)) : undefined
  // Without this check, a variable that was meant for other commands would cause a second cluster to be bootstrapped.
  if (
    stored === undefined &&
    (newName ?? direct) === undefined &&
    (options.dir ?? deps.env.SKEIN_DIR ?? deps.env.SKEIN_CONNECT) !== undefined
  )
    throw invalidOption('context', 'context: unset SKEIN_DIR and SKEIN_CONNECT, or give --context or --new-context', undefined)
  const sshConfig = flags.sshConfig === undefined ? stored?.ssh?.config : resolve(deps.cwd, flags.sshConfig)
  const unusedName = ['servers', ...contexts.map((_, at) => `servers-${at + 2}`)].find(
    (each) => !contexts.some(({ name }) => name === each),
  )
  const name = stored?.name ?? newName ?? unusedName ?? ''
  const connect = stored?.connect ?? direct
  // An empty `connect` removes the context.
  const store = async ({ connect, targets, nodes }: ServerContext): Promise<void> => {
    const before = readContexts(deps).contexts.find((each) => each.name === name)
    const after: SavedContext = {
      ...before,
      name,
      connect,
      ssh: targets.length === 0 ? undefined : { targets, nodes, config: sshConfig },
    }
    if (JSON.stringify(before) === JSON.stringify(after)) return
    await changeContexts(deps, (all) => {
      const others = all.contexts.filter((each) => each.name !== name)
      const current =
        connect === '' && all.current === name ? undefined : before === undefined && !keepsCurrent ? name : all.current
      return { ...all, current, contexts: connect === '' ? others : [...others, after] }
    })
    const stays = keepsCurrent ? `stored; use it with --context ${name}` : 'stored, and in use'
    if (before === undefined || connect === '') output.print(`context ${name} is ${connect === '' ? 'removed' : stays}`)
  }
  const isCreated = isAdding && connect === undefined
  const creation = keepsCurrent ? `, and store the new context ${name}` : `, and put the new context ${name} in use`
  const where = isCreated ? creation : stored ? ` (context ${name})` : ''
  return {
    context: connect === undefined ? undefined : { connect, targets: stored?.ssh?.targets ?? [], nodes: stored?.ssh?.nodes },
    sshConfig,
    mayPrompt: deps.isTyped,
    signal,
    confirm: (plan) => confirm(session, { ...plan, summary: plan.summary + where }, flags, isCreated),
    onProgress: (text) => output.print(text),
    onContext: direct === undefined ? store : undefined,
  }
}

async function confirm(
  { deps, output }: CliSession,
  plan: ServerPlan,
  flags: ServerFlags,
  changesContext = false,
): Promise<boolean> {
  const isEmpty = plan.servers.length === 0 && !changesContext
  const steps = plan.servers.flatMap(({ target, steps }) => [`  ${target}`, ...steps.map((step) => `    ${step}`)])
  output.print([isEmpty ? 'nothing changes' : `plan: ${plan.summary}`, ...steps, ...plan.notes.map((note) => `  note: ${note}`)])
  if (flags.plan || flags.yes || isEmpty) return !flags.plan
  if (!deps.isTyped) throw invalidOption('yes', 'there is no terminal to ask on; add --yes; nothing was changed', undefined)
  deps.stderr.write('Continue? [y/N] ')
  return /^y(?:es)?$/i.test(textOfStdin(await deps.readStdin({ line: true }), 'yes').trim())
}

/** Prints the outcome. The context is left out because it contains the cluster's credential. */
export function printServerChange(
  { output }: CliSession,
  { plan, isApplied, warnings }: ServerChange,
  flags: ServerFlags,
  done: string,
): ExitCode {
  for (const text of warnings) output.print({ sign: '○', tone: 'waiting', text })
  const isChanged = isApplied && plan.servers.length > 0
  output.value(
    { plan, isApplied, isChanged, warnings },
    isApplied ? { sign: '✔', tone: 'good', text: done } : 'nothing was changed',
    [],
  )
  return isApplied || flags.plan ? exitCodes.done : exitCodes.failed
}

/** The flags that are also options of the installer, which warns of any other. */
export function installerFlags(flags: ServerFlags): object {
  const names = ['advertise', 'firewall', 'routed', 'found', 'name', 'purge', 'force', 'nodeMirror', 'nodeSha256']
  return Object.fromEntries(Object.entries(flags).filter(([name]) => names.includes(name)))
}

function installOptions(session: CliSession, flags: InstallFlags) {
  return {
    ...installerFlags(flags),
    node: flags.node && resolve(session.deps.cwd, flags.node),
    settings: settingsOf(session, flags),
  }
}

async function addAll(session: CliSession, targets: readonly string[], input: InstallFlags & RestoreFlags): Promise<ExitCode> {
  const flags = input.restore === undefined ? input : withRestoreContext(session, targets, input)
  const restore = await restoreOf(session, input, flags.newContext)
  const options = serverOptions(session, flags, { isAdding: true, keepsCurrent: restore?.rehearse === true })
  // A repeated command may name its own context again, but no other cluster's.
  if (flags.newContext !== undefined && options.context?.targets.some((target) => targets.includes(target)) === false)
    throw invalidOption('new-context', `new-context: ${flags.newContext} exists already; --context joins its cluster`, undefined)
  const change = await (await importInstaller()).addServers({ ...installOptions(session, flags), ...options, targets, restore })
  const done = restore
    ? `the data is restored; skein status${restore.rehearse ? ` --context ${flags.newContext}` : ''} shows which services still have to start, and scheduled backups wait for skein backups resume`
    : 'the servers are ready; skein deploy runs your stack on them'
  return printServerChange(session, change, flags, done)
}

async function restoreOf(session: CliSession, flags: RestoreFlags, context: string | undefined) {
  const { deps, output } = session
  const target = targetOf(deps, flags)
  if (target === undefined) return undefined
  output.print(cautionOf(flags.rehearse === true, context))
  const onProgress = rebuildPrinter(deps, (line) => output.print(line))
  const { run, rehearse, skipCompletedJobs } = flags
  return { ...target, passphrase: await passphraseOf(session), run, rehearse, skipCompletedJobs, onProgress }
}

/**
 * Chooses the context for a restore. The SSH config is inherited, because the new servers are probably reached in the same way as
 * the lost ones.
 */
function withRestoreContext(session: CliSession, targets: readonly string[], flags: InstallFlags): InstallFlags {
  const { contexts, current } = readContexts(session.deps)
  const newContext = flags.newContext ?? session.options.context ?? contextFor(contexts, targets)
  const templateContext = contexts.find(({ name }) => name === newContext) ?? contexts.find(({ name }) => name === current)
  const sshConfig = flags.sshConfig ?? templateContext?.ssh?.config
  return { ...flags, newContext, ...(sshConfig !== undefined && { sshConfig }) }
}

/**
 * Returns the name of a context whose servers are all among the targets, such as one from an earlier attempt at this restore.
 * Otherwise returns an unused name.
 */
function contextFor(contexts: readonly SavedContext[], targets: readonly string[]): string {
  const own = contexts.find(({ ssh }) => ssh?.targets.every((target) => targets.includes(target)))
  const names = ['restored', ...contexts.map((_, at) => `restored-${at + 2}`)]
  return own?.name ?? names.find((each) => !contexts.some(({ name }) => name === each)) ?? ''
}

async function install(session: CliSession, flags: InstallFlags & { readonly joinStdin?: boolean }): Promise<ExitCode> {
  const { deps, output, signal } = session
  const change = await (await importInstaller()).installServer({
    ...installOptions(session, flags),
    join: flags.joinStdin ? textOfStdin(await deps.readStdin({ line: true }), 'join').trim() : deps.env.SKEIN_JOIN,
    signal,
    confirm: (plan) => confirm(session, plan, { ...flags, yes: true }),
    onProgress: (text) => output.print(text),
  })
  return printServerChange(session, change, flags, 'the peer is running; check it with sudo skein status')
}

async function remove(session: CliSession, targets: readonly string[], flags: ServerFlags): Promise<ExitCode> {
  const change = await (await importInstaller()).removeServers({
    ...installerFlags(flags),
    ...serverOptions(session, flags),
    targets,
  })
  return printServerChange(session, change, flags, `removed ${targets.join(', ')}`)
}

async function list(session: CliSession, flags: ServerFlags): Promise<ExitCode> {
  const { context, ...options } = serverOptions(session, flags)
  if (context === undefined)
    throw invalidOption('context', 'context: none is in use; skein server add user@host creates one', undefined)
  const items = await (await importInstaller()).listServers({ ...options, context })
  const columns = (['target', 'name', 'role', 'state', 'unit', 'version', 'nodeVersion', 'address', 'why'] as const).map(
    (field): Column<ListedServer> => ({
      head: field === 'nodeVersion' ? 'NODE.JS' : field.toUpperCase(),
      text: (server) => server[field] ?? '?',
    }),
  )
  session.output.list({ items, version: 0, stale: false }, columns, ({ target, name }) => target ?? name ?? '')
  return exitCodes.done
}
