import type { Command } from 'commander'
import type { EngineNetwork } from '../../../model/traffic/network.js'
import type { Network } from '../../../protocol/contract/networks.js'
import { type Act, addSharedOptions, allNamespacesOption } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { pair } from '../flags.js'
import { type Column, createdColumn, labelsColumn } from '../print/print.js'
import type { Session } from '../session.js'
import { removeEach } from './remove-each.js'

export function addNetworkCommands(program: Command, act: Act): void {
  const network = program.command('network').description('names that services share so that their tasks find each other')
  const add = (usage: string, words: string): Command => addSharedOptions(network.command(usage).description(words))
  add('create <name>', 'make a network')
    .option('--label <key=value>', 'label of the network; may be repeated', pair)
    .option('--internal', 'containers cannot reach the outside through it')
    .option('--subnet <range>', 'addresses for its containers, such as 172.30.0.0/24 (default: a free range)')
    .option('--opt <key=value>', "option of the engine's bridge driver; may be repeated", pair)
    .option('--existing <name>', 'containers join this network, which each engine already has')
    .action(act(create))
  add('ls', 'list the networks').addOption(allNamespacesOption()).action(act(list))
  add('inspect <network>', 'everything about one network, as JSON').action(act(inspect))
  add('rm <network...>', 'remove networks that no service uses').action(act(remove))
}

interface CreateFlags extends Omit<EngineNetwork, 'driverOptions'> {
  readonly label?: Readonly<Record<string, string>>
  readonly opt?: Readonly<Record<string, string>>
}

async function create(
  session: Session,
  name: string,
  { label, internal, subnet, opt, existing }: CreateFlags,
): Promise<ExitCode> {
  const { networks } = await session.cluster()
  const engine = {
    ...(internal && { internal }),
    ...(subnet !== undefined && { subnet }),
    ...(opt && { driverOptions: opt }),
    ...(existing !== undefined && { existing }),
  }
  const network = await networks.create(
    { name, ...(label && { labels: label }), ...(Object.keys(engine).length > 0 && { engine }) },
    session.call,
  )
  session.output.value(network, `${network.name} is made`, network.id)
  return exitCodes.done
}

async function list(session: Session): Promise<ExitCode> {
  const networks = await (await session.cluster()).networks.list({}, session.call)
  const nowMs = session.world.clock.wallMs()
  const columns: readonly Column<Network>[] = [
    { head: 'ID', text: ({ id }) => id },
    { head: 'NAME', text: ({ name }) => name },
    createdColumn(nowMs),
    labelsColumn,
  ]
  session.output.list(networks, columns, ({ id }) => id)
  return exitCodes.done
}

async function inspect(session: Session, ref: string): Promise<ExitCode> {
  session.output.whole(await (await session.cluster()).networks.get(ref, session.call))
  return exitCodes.done
}

async function remove(session: Session, refs: readonly string[]): Promise<ExitCode> {
  const { networks } = await session.cluster()
  return removeEach(session, refs, (ref) => networks.remove(ref, session.call))
}
