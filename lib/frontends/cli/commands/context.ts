/** `skein context`: manages contexts, which are a cluster's credential and addresses saved under a name on this machine. */

import { resolve } from 'node:path'
import type { Command } from 'commander'
import { SkeinError } from '../../../base/errors.js'
import { textOfStdin } from '../../../base/text/decode-text.js'
import { isAccessString, parseAccessString } from '../../../protocol/security/access-key.js'
import { parseJoinString } from '../../../protocol/security/join-token.js'
import { formatOption, type WithSession } from '../command.js'
import { changeContexts, checkContextName, findContext, readContexts, type SavedContext } from '../contexts.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { collectValues, namespaceName } from '../flags.js'
import { addExamples } from '../help/examples.js'
import type { Column } from '../print/print.js'
import type { CliSession } from '../session.js'

/** A context without its key. */
interface ContextSummary {
  readonly name: string
  readonly current: boolean
  readonly kind: string
  readonly addresses: readonly string[]
  readonly namespace: string | undefined
  readonly ssh?: SavedContext['ssh']
}

interface AddFlags {
  readonly force?: boolean
  readonly ssh?: readonly string[]
  readonly sshConfig?: string
}

export function addContextCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein context add production --ssh admin@h1',
    'skein context use production',
    'skein context ls',
    'skein context rm production',
  ])
  const context = program.command('context').description('manage contexts: cluster connections saved on this machine')
  const command = (usage: string, description: string): Command =>
    context.command(usage).description(description).addOption(formatOption())
  command('add <name> [key]', 'save an access key or join string as a context; reads it from stdin if omitted')
    .option('--connect <url>', 'access key or join string, instead of the argument')
    .option('--namespace <name>', 'default namespace for this context', namespaceName)
    .option('--ssh <user@host>', 'connect through SSH to this server; may be repeated', collectValues)
    .option('--ssh-config <file>', 'SSH config file to use instead of ~/.ssh/config')
    .option('--force', 'overwrite an existing context with the same name')
    .action(withSession(add))
  command('use [name]', 'set the current context')
    .option('--none', 'unset the current context and use ./.skein')
    .action(withSession(use))
  command('ls', 'list contexts, without their keys').option('-q, --quiet', 'only print names').action(withSession(list))
  command('rm <name...>', 'remove contexts; their access keys remain valid').action(withSession(remove))
}

async function add(session: CliSession, name: string, input: string | undefined, flags: AddFlags): Promise<ExitCode> {
  const { deps, options, output } = session
  // Replace the process title, because the arguments may contain the key.
  deps.setTitle('skein context add')
  checkContextName(name)
  const ssh = await sshOf(deps.cwd, flags)
  const connect = (input === '-' ? undefined : input) ?? options.connect ?? (await keyOfStdin(session))
  const added: SavedContext = { name, connect: connect.trim(), namespace: options.namespace, ssh }
  const info = connectionInfo(added.connect)
  const file = await changeContexts(deps, (all) => {
    const others = all.contexts.filter((each) => each.name !== name)
    if (others.length < all.contexts.length && !flags.force)
      throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', `context ${name} exists already; --force replaces it`, {
        kind: 'context',
        name,
      })
    return { ...all, contexts: [...others, added] }
  })
  output.value(
    { name, ...info, namespace: added.namespace, ...(ssh && { ssh }), file },
    `context ${name} is stored in ${file}`,
    name,
  )
  if (readContexts(deps).current !== name)
    output.print(`\`skein context use ${name}\` selects it, and --context ${name} does so for one command`)
  return exitCodes.done
}

async function sshOf(cwd: string, { ssh: targets, sshConfig }: AddFlags): Promise<SavedContext['ssh']> {
  if (targets === undefined && sshConfig === undefined) return undefined
  if (targets === undefined)
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', '--ssh-config needs --ssh user@host', { option: 'ssh-config' })
  const { parseTarget } = await import('../../servers/ssh.js')
  for (const target of targets) parseTarget(target)
  return { targets: [...new Set(targets)], ...(sshConfig !== undefined && { config: resolve(cwd, sshConfig) }) }
}

async function keyOfStdin({ deps, output }: CliSession): Promise<string> {
  if (deps.isTyped) output.print('paste the access key or join string, and press Enter')
  return textOfStdin(await deps.readStdin({ line: true }), 'key')
}

async function use(
  { deps, output }: CliSession,
  current: string | undefined,
  flags: { readonly none?: boolean },
): Promise<ExitCode> {
  if ((current === undefined) !== (flags.none === true))
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'context use: give either a name or --none', { option: 'context' })
  await changeContexts(deps, (all) => ({ ...all, current: current === undefined ? undefined : findContext(all, current).name }))
  output.value(
    { current: current ?? null },
    current === undefined ? 'no context is in use' : `context ${current} is in use`,
    current ?? [],
  )
  const winner = ['SKEIN_CONNECT', 'SKEIN_DIR', 'SKEIN_CONTEXT'].find((variable) => deps.env[variable])
  if (winner !== undefined) output.print(`${winner} is set and overrides this context`)
  return exitCodes.done
}

async function list({ deps, output }: CliSession): Promise<ExitCode> {
  const { contexts, current } = readContexts(deps)
  const items = contexts
    .map(({ name, connect, namespace, ssh }) => ({
      name,
      current: name === current,
      ...connectionInfoOrDamaged(connect),
      namespace,
      ...(ssh && { ssh }),
    }))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
  const columns: readonly Column<ContextSummary>[] = [
    { head: 'NAME', text: ({ name, current }) => (current ? `${name} *` : name) },
    { head: 'KIND', text: ({ kind }) => kind },
    { head: 'NAMESPACE', text: ({ namespace = '' }) => namespace },
    { head: 'ADDRESSES', text: ({ addresses, ssh }) => (ssh ? `ssh ${ssh.targets.join(',')}` : addresses.join(',')) },
  ]
  output.list({ items, version: 0, stale: false }, columns, ({ name }) => name)
  return exitCodes.done
}

async function remove({ deps, output }: CliSession, removed: readonly string[]): Promise<ExitCode> {
  await changeContexts(deps, (all) => {
    for (const name of removed) findContext(all, name)
    const current = removed.includes(all.current ?? '') ? undefined : all.current
    return { ...all, current, contexts: all.contexts.filter(({ name }) => !removed.includes(name)) }
  })
  output.value({ removed }, removed, removed)
  return exitCodes.done
}

/** @throws {SkeinError} ERR_SKEIN_BAD_JOIN_STRING */
function connectionInfo(connect: string): Pick<ContextSummary, 'kind' | 'addresses'> {
  if (isAccessString(connect)) return { kind: 'access key', addresses: parseAccessString(connect).addresses }
  const { token, addresses } = parseJoinString(connect)
  return { kind: `${token.role} join string`, addresses }
}

function connectionInfoOrDamaged(connect: string): Pick<ContextSummary, 'kind' | 'addresses'> {
  try {
    return connectionInfo(connect)
  } catch {
    return { kind: 'damaged', addresses: [] } // a command that uses the context says what is wrong
  }
}
