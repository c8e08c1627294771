/** `skein secret` and `skein config`. Both kinds of "payload" have the same commands, except that only a config's data is shown. */

import { resolve } from 'node:path'
import type { Command } from 'commander'
import { SkeinError } from '../../../../base/errors.js'
import { readFailureReason } from '../../../../features/stacks/compose/source/referenced-files.js'
import type { Call } from '../../../../protocol/contract/call.js'
import type { Cluster } from '../../../../protocol/contract/cluster.js'
import type { Config, PayloadSpec, Secret } from '../../../../protocol/contract/data/payloads.js'
import type { Filter, List } from '../../../../protocol/contract/objects.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { collectPairs } from '../../flags.js'
import { addExamples } from '../../help/examples.js'
import { type Column, createdColumn, labelsColumn } from '../../print/print.js'
import { fileReader } from '../../read-file.js'
import type { CliSession } from '../../session.js'
import { removeEach } from '../remove-each.js'

/** The part of the API that secrets and configs share. */
interface Payloads<Item> {
  create(spec: PayloadSpec, o?: Call): Promise<Item>
  get(ref: string, o?: Call): Promise<object>
  list(filter?: Filter, o?: Call): Promise<List<Item>>
  remove(ref: string, o?: Call): Promise<void>
}

interface PayloadResource<Item> {
  readonly kind: string
  readonly description: string
  readonly listHelp: string
  readonly inspectHelp: string
  readonly of: (cluster: Cluster) => Payloads<Item>
  /** Extra columns for this kind of payload. */
  readonly columns: readonly Column<Item>[]
}

const secretResource: PayloadResource<Secret> = {
  kind: 'secret',
  description: 'manage secrets; only the tasks that use a secret can read it',
  listHelp: 'list secrets, without their values',
  inspectHelp: 'show details of a secret as JSON, without its value',
  of: ({ secrets }) => secrets,
  columns: [],
}

const configResource: PayloadResource<Config> = {
  kind: 'config',
  description: 'manage config files for services; every cluster operator can read them',
  listHelp: 'list configs',
  inspectHelp: 'show details of a config as JSON, including its data',
  of: ({ configs }) => configs,
  columns: [{ head: 'BYTES', text: ({ sizeBytes }) => String(sizeBytes) }],
}

export function addPayloadCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein config create nginx-1 nginx.conf',
    'skein config ls',
    'skein config inspect nginx-1',
    'skein config rm nginx-1',
    'skein secret create db-password-1 password.txt',
    'skein secret ls',
    'skein secret inspect db-password-1',
    'skein secret rm db-password-1',
  ])
  addResourceCommands(program, withSession, secretResource)
  addResourceCommands(program, withSession, configResource)
}

function addResourceCommands<Item extends Secret | Config>(
  program: Command,
  withSession: WithSession,
  resource: PayloadResource<Item>,
): void {
  const command = program.command(resource.kind).description(resource.description)
  const add = (usage: string, description: string): Command => addSharedOptions(command.command(usage).description(description))
  // The value is never an argument, because it would appear in the shell history and the process list.
  add('create <name> [file]', `create a ${resource.kind} from a file, or from stdin if the file is - or omitted`)
    .option('--label <key=value>', `set a label on the ${resource.kind}; may be repeated`, collectPairs)
    .action(
      withSession((session: CliSession, name: string, file: string | undefined, options: CreateOptions) =>
        create(session, resource, { name, file, ...options }),
      ),
    )
  add('ls', resource.listHelp)
    .addOption(allNamespacesOption())
    .action(withSession((session: CliSession) => list(session, resource)))
  add(`inspect <${resource.kind}>`, resource.inspectHelp).action(
    withSession((session: CliSession, ref: string) => inspect(session, resource, ref)),
  )
  add(`rm <${resource.kind}...>`, `remove unused ${resource.kind}s`).action(
    withSession((session: CliSession, refs: readonly string[]) => remove(session, resource, refs)),
  )
}

interface CreateOptions {
  readonly label?: Readonly<Record<string, string>>
}

async function create<Item extends Secret | Config>(
  session: CliSession,
  { of, kind }: PayloadResource<Item>,
  { name, file, label }: CreateOptions & { readonly name: string; readonly file: string | undefined },
): Promise<ExitCode> {
  const data = file === undefined || file === '-' ? await session.deps.readStdin() : await contentOf(session, file)
  const payloads = of(await session.cluster())
  const payload = await payloads.create({ name, data, ...(label && { labels: label }) }, session.call)
  session.output.value(payload, `created ${kind} ${payload.name}`, payload.id)
  return exitCodes.done
}

/** Bounds the read of an endless device. The limit is well above any payload's, so most size errors give the true size. */
const readMaxBytes = 16 * 1024 * 1024

async function contentOf(session: CliSession, file: string): Promise<Uint8Array> {
  try {
    return await fileReader(session)(resolve(session.deps.cwd, file), readMaxBytes)
  } catch (error) {
    const message = `file: ${file} cannot be read (${readFailureReason(error)}); the value comes from a file, or with - from stdin`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'file', got: file }, { cause: error })
  }
}

async function list<Item extends Secret | Config>(
  session: CliSession,
  { of, columns }: PayloadResource<Item>,
): Promise<ExitCode> {
  const payloads = await of(await session.cluster()).list({}, session.call)
  const nowMs = session.deps.clock.wallMs()
  const allColumns: readonly Column<Item>[] = [
    { head: 'ID', text: ({ id }) => id },
    { head: 'NAME', text: ({ name }) => name },
    ...columns,
    createdColumn(nowMs),
    labelsColumn,
  ]
  session.output.list(payloads, allColumns, ({ id }) => id)
  return exitCodes.done
}

async function inspect<Item>(session: CliSession, { of }: PayloadResource<Item>, ref: string): Promise<ExitCode> {
  session.output.json(await of(await session.cluster()).get(ref, session.call))
  return exitCodes.done
}

async function remove<Item>(session: CliSession, { of }: PayloadResource<Item>, refs: readonly string[]): Promise<ExitCode> {
  const payloads = of(await session.cluster())
  return removeEach(session, refs, (ref) => payloads.remove(ref, session.call))
}
