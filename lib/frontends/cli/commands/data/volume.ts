/**
 * `skein volume`: lists, inspects, binds and removes volumes. A volume is "bound" to the node that has its data, and its tasks
 * run there.
 */

import type { Command } from 'commander'
import { formatMemory } from '../../../../base/text/size-text.js'
import { ageText } from '../../../../model/data/transfer.js'
import type { Volume } from '../../../../protocol/contract/data/volumes.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { addExamples } from '../../help/examples.js'
import type { Column } from '../../print/print.js'
import type { CliSession } from '../../session.js'
import { removeEach } from '../remove-each.js'
import { withVolumeName } from './volume-name.js'
import { addTransferCommands } from './volume-transfers.js'

export function addVolumeCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein volume ls',
    'skein volume snapshot create shop_db --to h2',
    'skein volume move shop_db --to h3',
    'skein volume inspect shop_db',
    'skein volume bind shop_db h1',
    'skein volume transfers',
    'skein volume snapshot ls shop_db',
    'skein volume snapshot rm SNAPSHOT_ID',
    'skein volume snapshot pin SNAPSHOT_ID',
    'skein volume snapshot unpin SNAPSHOT_ID',
    'skein volume restore shop_db --from s3://backups/shop',
    'skein volume restore shop_db --from s3://backups/shop --as old_db',
    'skein volume export shop_db db.tar',
    'skein volume import shop_db db.tar',
    'skein volume rm shop_db',
  ])
  const volume = program.command('volume').description('manage volumes and their snapshots')
  const add = (usage: string, description: string): Command => addSharedOptions(volume.command(usage).description(description))
  add('ls', 'list volumes')
    .option('--loose', "also list images' own VOLUMEs and anonymous volumes")
    .addOption(allNamespacesOption())
    .action(withSession(list))
  add('inspect <volume>', 'show details of a volume as JSON').action(withSession(withVolumeName(inspect)))
  add('bind <volume> <node>', 'bind a volume to the node that has its data')
    .option('--empty', 'start with an empty volume if the node does not have the data')
    .action(withSession(withVolumeName(bind)))
  add('rm <volume...>', 'remove unused volumes and delete their data')
    .option(
      '-f, --force',
      'delete an unbound volume on several nodes, or give up one whose node is down or removed, so that its services restart empty',
    )
    .action(withSession(remove))
  addTransferCommands(volume, withSession)
}

const columnsAt = (wallMs: number): readonly Column<Volume>[] => [
  { head: 'NAME', text: ({ name }) => name },
  { head: 'DRIVER', text: ({ copies }) => copies[0]?.driver ?? '-' },
  { head: 'NODE', text: ({ nodeName = '(unbound)', binding }) => (binding ? `${nodeName} (${binding})` : nodeName) },
  { head: 'SERVICES', text: ({ services }) => services.join(', ') || '-' },
  { head: 'SIZE', text: ({ sizeBytes }) => (sizeBytes === undefined ? '-' : formatMemory(sizeBytes)) },
  {
    head: 'NEWEST SNAPSHOT',
    text: ({ copiedAt, isCopyOverdue }) =>
      [copiedAt && `${ageText(wallMs - copiedAt.getTime())} ago`, isCopyOverdue && 'overdue'].filter(Boolean).join(', ') || '-',
  },
  { head: 'NEWEST BACKUP', text: ({ backedUpAt }) => (backedUpAt ? `${ageText(wallMs - backedUpAt.getTime())} ago` : '-') },
]

async function list(session: CliSession, { loose }: { readonly loose?: boolean }): Promise<ExitCode> {
  session.output.list(
    await (await session.cluster()).volumes.list({ ...session.call, loose }),
    columnsAt(session.deps.clock.wallMs()),
    ({ name }) => name,
  )
  return exitCodes.done
}

async function inspect(session: CliSession, name: string): Promise<ExitCode> {
  session.output.json(await (await session.cluster()).volumes.get(name, session.call))
  return exitCodes.done
}

async function bind(
  session: CliSession,
  name: string,
  node: string,
  { empty = false }: { readonly empty?: boolean },
): Promise<ExitCode> {
  const volume = await (await session.cluster()).volumes.bind(name, node, { ...session.call, empty })
  session.output.value(volume, `volume ${volume.name} is bound to ${volume.nodeName}`, volume.name)
  return exitCodes.done
}

async function remove(
  session: CliSession,
  names: readonly string[],
  { force = false }: { readonly force?: boolean },
): Promise<ExitCode> {
  const { volumes } = await session.cluster()
  const onWarning = session.output.warn
  return removeEach(session, names, (name) => volumes.remove(name, { ...session.call, force, onWarning }))
}
