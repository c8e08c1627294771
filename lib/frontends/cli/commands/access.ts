/** `skein access`: creates, lists and revokes access keys, which are credentials with one role. */

import { type Command, InvalidArgumentError, Option } from 'commander'
import { dayMs } from '../../../base/clock.js'
import { type KeyRole, keyRoles } from '../../../model/tenants/access-key.js'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import type { AccessKey } from '../../../protocol/contract/access.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { parseFlagDurationMs } from '../flags.js'
import { addExamples } from '../help/examples.js'
import type { Column } from '../print/print.js'
import { privateAddressHint } from '../private-addresses.js'
import type { CliSession } from '../session.js'
import { removeEach } from './remove-each.js'

const rights: Readonly<Record<KeyRole, string>> = {
  viewer: 'read services, tasks, logs and events',
  coordinator: 'use kv, locks, schedules, queues, topics and state machines',
  deployer: 'deploy, read logs, run commands in tasks, and use kv, locks and topics',
  admin: 'do everything',
}

export function addAccessCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein access create ci --role deployer --namespace shop --expires 90d',
    'skein access ls',
    'skein access revoke ci',
  ])
  const access = program.command('access').description('manage access keys for role-based access control (RBAC)')
  const add = (usage: string, description: string): Command => addSharedOptions(access.command(usage).description(description))
  add(
    'create <name>',
    'create an access key for --connect and print it once; an admin key without --namespace covers the whole cluster',
  )
    .addOption(new Option('--role <role>', 'role to grant').choices(keyRoles).makeOptionMandatory())
    .option('--expires <duration>', 'expire the key after this time, such as 90d or 12h (default never)', lifetime)
    .action(withSession(create))
  add('ls', 'list access keys and when they were last used, to the hour')
    .addOption(allNamespacesOption())
    .action(withSession(list))
  add('revoke <name...>', 'revoke access keys and close their connections and streams').alias('rm').action(withSession(revoke))
}

function lifetime(text: string): number {
  const ms = parseFlagDurationMs(text) ?? 0
  if (ms > 0 && ms <= 36_500 * dayMs) return ms
  throw new InvalidArgumentError('Expected a duration above 0 and up to 36500d, such as 90d or 12h.')
}

async function create(
  session: CliSession,
  name: string,
  flags: { readonly role: KeyRole; readonly expires?: number },
): Promise<ExitCode> {
  const { access } = await session.cluster()
  const warnings: string[] = []
  const options = { ...session.call, onWarning: (text: string) => void warnings.push(text) }
  const made = await access.create({ name, role: flags.role, expiresInMs: flags.expires }, options)
  const where = made.reach === 'cluster' ? 'the whole cluster' : `namespace ${namespaceOf(made)}`
  const until = made.expiresAt === undefined ? 'until it is revoked' : `until ${minuteOf(made.expiresAt)}`
  session.output.print(
    `access key ${name} may ${rights[made.role]} in ${where}, ${until}. Save it now: it will not be shown again`,
  )
  for (const text of warnings) session.output.print({ sign: '○', tone: 'waiting', text })
  const hint = privateAddressHint(made.key)
  if (hint !== undefined) session.output.print(hint)
  // The arguments are the output for JSON, for the default format, and for `--quiet`.
  session.output.value(made, made.key, made.key)
  return exitCodes.done
}

async function list(session: CliSession): Promise<ExitCode> {
  const { access } = await session.cluster()
  const [keys, own] = await Promise.all([access.list(session.call), access.self(session.call)])
  const hasExpired = ({ expiresAt }: AccessKey): boolean =>
    expiresAt !== undefined && expiresAt.getTime() <= session.deps.clock.wallMs()
  const columns: readonly Column<AccessKey>[] = [
    { head: 'NAME', text: ({ name }) => name },
    { head: 'ROLE', text: ({ role }) => role },
    { head: 'REACHES', text: (key) => (key.reach === 'cluster' ? '(the cluster)' : namespaceOf(key)) },
    {
      head: 'EXPIRES',
      text: (key) => (hasExpired(key) ? 'expired' : minuteOf(key.expiresAt)),
      tone: (key) => (hasExpired(key) ? 'bad' : 'plain'),
    },
    { head: 'LAST USED', text: ({ lastUsedAt }) => minuteOf(lastUsedAt) },
    { head: 'CREATED BY', text: ({ createdBy }) => createdBy },
    { head: 'CREATED', text: ({ id, createdAt }) => `${minuteOf(createdAt)}${id === own?.id ? ' (your key)' : ''}` },
  ]
  session.output.list(keys, columns, ({ id }) => id)
  return exitCodes.done
}

async function revoke(session: CliSession, refs: readonly string[]): Promise<ExitCode> {
  const { access } = await session.cluster()
  const onWarning = session.output.warn
  return await removeEach(session, refs, (ref) => access.revoke(ref, { ...session.call, onWarning }))
}

function minuteOf(at: Date | undefined): string {
  return at === undefined ? 'never' : `${at.toISOString().slice(0, 16)}Z`
}
