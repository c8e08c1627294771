/**
 * `skein network`: manages networks, the groups of services that can find each other by name. On a "routed" network, each
 * container also has an address that works from every node.
 */

import type { Command } from 'commander'
import { checkMtu } from '../../../model/routed/network.js'
import type { EngineNetwork } from '../../../model/traffic/network.js'
import type { Network } from '../../../protocol/contract/networks.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { collectPairs } from '../flags.js'
import { addExamples } from '../help/examples.js'
import { type Column, createdColumn, labelsColumn } from '../print/print.js'
import type { CliSession } from '../session.js'
import { removeEach } from './remove-each.js'

export function addNetworkCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein network create back --internal',
    'skein network create members --routed',
    'skein network ls',
    'skein network inspect back',
    'skein network rm back',
    'skein network set-mtu back 1380',
    'skein network set-pool 172.24.0.0/14',
  ])
  const network = program.command('network').description('manage networks, which let services discover each other')
  const add = (usage: string, description: string): Command => addSharedOptions(network.command(usage).description(description))
  add('create <name>', 'create a network')
    .option('--label <key=value>', 'set a label; may be repeated', collectPairs)
    .option('--routed', 'give each container an address that works on every node, through WireGuard (preview)')
    .option('--internal', 'block outbound access from containers through this network')
    .option('--subnet <range>', 'subnet in CIDR format, such as 172.30.0.0/24 (default: a free range)')
    .option('--opt <key=value>', 'set a Docker bridge driver option; may be repeated', collectPairs)
    .option('--existing <name>', 'use a Docker network that already exists on every node')
    .action(withSession(create))
  add('ls', 'list networks').addOption(allNamespacesOption()).action(withSession(list))
  add('inspect <network>', 'show details of a network as JSON').action(withSession(inspect))
  add('rm <network...>', 'remove unused networks').action(withSession(remove))
  add('set-pool <range>', 'set the range from which new routed networks get their subnets').action(withSession(setPool))
  add('set-mtu <network> <bytes>', 'set the largest packet that a routed network sends between nodes').action(withSession(setMtu))
}

interface CreateFlags extends Omit<EngineNetwork, 'driverOptions'> {
  readonly routed?: boolean
  readonly label?: Readonly<Record<string, string>>
  readonly opt?: Readonly<Record<string, string>>
}

async function create(
  session: CliSession,
  name: string,
  { label, internal, subnet, opt, existing, routed }: CreateFlags,
): Promise<ExitCode> {
  const { networks } = await session.cluster()
  const engine = {
    ...(internal && { internal }),
    ...(subnet !== undefined && { subnet }),
    ...(opt && { driverOptions: opt }),
    ...(existing !== undefined && { existing }),
  }
  const network = await networks.create(
    { name, routed, ...(label && { labels: label }), ...(Object.keys(engine).length > 0 && { engine }) },
    session.call,
  )
  const created = `created network ${network.name}${network.routed ? `, routed with the subnet ${network.subnet}` : ''}`
  const unable = (network.routing?.nodes ?? []).flatMap((node) =>
    node.obstacle ? `${node.name} cannot use it: ${node.obstacle}` : [],
  )
  session.output.value(network, [created, ...unable], network.id)
  return exitCodes.done
}

async function setPool(session: CliSession, range: string): Promise<ExitCode> {
  await (await session.cluster()).networks.setPool(range, session.call)
  session.output.value({ pool: range }, `new routed networks get their subnets from ${range}`, [])
  return exitCodes.done
}

async function setMtu(session: CliSession, network: string, bytes: string): Promise<ExitCode> {
  const mtu = Number(bytes)
  checkMtu('mtu', mtu, bytes)
  await (await session.cluster()).networks.setMtu(network, mtu, session.call)
  session.output.value({ network, mtu }, `${network} sends packets of at most ${mtu} bytes between nodes`, [])
  return exitCodes.done
}

async function list(session: CliSession): Promise<ExitCode> {
  const networks = await (await session.cluster()).networks.list({}, session.call)
  const nowMs = session.deps.clock.wallMs()
  const columns: readonly Column<Network>[] = [
    { head: 'ID', text: ({ id }) => id },
    { head: 'NAME', text: ({ name }) => name },
    ...(networks.items.some(({ routed }) => routed) ? [{ head: 'ROUTED', text: ({ subnet }: Network) => subnet ?? '' }] : []),
    createdColumn(nowMs),
    labelsColumn,
  ]
  session.output.list(networks, columns, ({ id }) => id)
  return exitCodes.done
}

async function inspect(session: CliSession, ref: string): Promise<ExitCode> {
  session.output.json(await (await session.cluster()).networks.get(ref, session.call))
  return exitCodes.done
}

async function remove(session: CliSession, refs: readonly string[]): Promise<ExitCode> {
  const { networks } = await session.cluster()
  return removeEach(session, refs, (ref) => networks.remove(ref, session.call))
}
