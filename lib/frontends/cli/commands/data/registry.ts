/** `skein registry`: stores credentials for private image registries in the cluster, so that every node can pull from them. */

import type { Command } from 'commander'
import { SkeinError } from '../../../../base/errors.js'
import { textOfStdin } from '../../../../base/text/decode-text.js'
import type { Registry } from '../../../../protocol/contract/data/images.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { addExamples } from '../../help/examples.js'
import { age, type Column, printable } from '../../print/print.js'
import type { CliSession } from '../../session.js'

export function addRegistryCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein registry login registry.example.com --username ci --password-stdin',
    'skein registry ls',
    'skein registry logout registry.example.com',
  ])
  const registry = program.command('registry').description('manage credentials for private image registries')
  const add = (usage: string, description: string): Command => addSharedOptions(registry.command(usage).description(description))
  const host = ['[registry]', 'registry host and port', 'docker.io'] as const
  add('login', 'log in to a registry, storing the credentials for all nodes')
    .argument(...host)
    .requiredOption('-u, --username <name>', 'registry user name')
    .option('--password-stdin', 'read the password or token from stdin (the default)')
    .option('-p, --password <password>', 'registry password; visible to other users of this machine')
    .action(withSession(login))
  add('logout', 'log out of a registry and delete its credentials')
    .argument(...host)
    .action(withSession(logout))
  add('ls', 'list registry credentials, without passwords').addOption(allNamespacesOption()).action(withSession(list))
}

async function login(
  session: CliSession,
  registry: string,
  flags: { readonly username: string; readonly password?: string },
): Promise<ExitCode> {
  session.deps.setTitle('skein registry login')
  const password = flags.password ?? (await passwordOfStdin(session))
  const { registries } = await session.cluster()
  const done = await registries.login({ registry, username: flags.username, password }, session.call)
  if (done.unchecked !== undefined)
    session.output.print(`the credentials are stored, but the leader could not verify them: ${printable(done.unchecked)}`)
  if (done.warning !== undefined) session.output.warn(done.warning)
  session.output.value(
    done,
    `${done.namespace === undefined ? 'the cluster' : `namespace ${done.namespace}`} is logged in to ${done.registry} as ${printable(done.username)}`,
    done.registry,
  )
  return exitCodes.done
}

/** Rejects a terminal, which would show the password as it is typed. */
async function passwordOfStdin({ deps }: CliSession): Promise<string> {
  const password = deps.isTyped ? '' : textOfStdin(await deps.readStdin(), 'password').replace(/\r?\n$/, '')
  if (password !== '') return password
  const message = 'password: pipe it in, as in `skein registry login HOST -u NAME --password-stdin < token.txt`'
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'password' })
}

async function logout(session: CliSession, registry: string): Promise<ExitCode> {
  await (await session.cluster()).registries.logout(registry, session.call)
  session.output.value({ removed: [registry] }, `the cluster is logged out of ${registry}`, registry)
  return exitCodes.done
}

async function list(session: CliSession): Promise<ExitCode> {
  const logins = await (await session.cluster()).registries.list(session.call)
  const columns: readonly Column<Registry>[] = [
    { head: 'REGISTRY', text: ({ registry }) => registry },
    { head: 'USER', text: ({ username }) => username },
    { head: 'SINCE', text: ({ updatedAt }) => age(updatedAt, session.deps.clock.wallMs()) },
  ]
  session.output.list(logins, columns, ({ registry }) => registry)
  return exitCodes.done
}
