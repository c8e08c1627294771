/** `skein compose ps -q`, `port`, `images` and `stats`, which ask the nodes' engines. */

import { isIPv6 } from 'node:net'
import type { Command } from 'commander'
import { SkeinError } from '../../../../base/errors.js'
import { pause } from '../../../../base/pause.js'
import { formatMemory } from '../../../../base/text/size-text.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { count } from '../../flags.js'
import type { Column } from '../../print/print.js'
import type { CliSession } from '../../session.js'
import { isMeasurable, printStats } from '../services/task-access.js'
import { readDeployed } from './deployed.js'

interface PortFlags {
  readonly index?: number
  readonly protocol: string
}

const statsPauseMs = 1_000

export function addInspectCommands(compose: Command, withSession: WithSession): void {
  addSharedOptions(compose.command('port'))
    .description("print the address and port at which a container's port is published")
    .argument('<service>')
    .argument('<port>', 'the port in the container', count)
    .option('--index <n>', 'the replica to use (default: the first)', count)
    .option('--protocol <name>', 'tcp or udp', 'tcp')
    .action(withSession(port))
  addSharedOptions(compose.command('images [service...]'))
    .description("list the images of the project's containers")
    .action(withSession(images))
  addSharedOptions(compose.command('stats [service...]'))
    .description("show CPU, memory, network and disk usage of the project's containers until Ctrl-C")
    .option('--no-stream', 'print one measurement and exit')
    .action(withSession(stats))
}

export async function printContainerIds(
  session: CliSession,
  refs: readonly string[],
  { all }: { readonly all?: boolean },
): Promise<ExitCode> {
  const { list } = await readContainers(session, refs)
  session.output.list({ ...list, items: list.items.filter(({ isRunning }) => all || isRunning) }, [], ({ id }) => id)
  return exitCodes.done
}

async function readContainers(session: CliSession, refs: readonly string[]) {
  const { selected, version, stale } = await readDeployed(session, refs)
  const { tasks } = await session.cluster()
  const lists = await Promise.all(selected.map(({ id }) => tasks.containers(id, session.call)))
  return { selected, list: { items: lists.flatMap(({ items }) => items), version, stale } }
}

async function port(session: CliSession, ref: string, target: number, { index, protocol }: PortFlags): Promise<ExitCode> {
  const { selected, list } = await readContainers(session, [ref])
  const container = list.items.find(({ slot, isRunning }) => isRunning && slot === (index ?? slot))
  if (container === undefined) {
    const message = `${ref} has no running container${index === undefined ? '' : ` with index ${index}`}; see skein compose ps --all`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'task', ref })
  }
  // Only the engine knows a port that it has chosen. As in Compose, IPv4 comes first.
  const ofEngine = container.ports.toSorted((a, b) => Number(isIPv6(a.address)) - Number(isIPv6(b.address)))
  const open = [...(selected[0]?.ports ?? []), ...ofEngine].filter(({ published }) => published)
  const found = open.find((each) => each.target === target && each.protocol === protocol.toLowerCase())
  if (found === undefined) {
    const others = [...new Set(open.map((each) => `${each.target}/${each.protocol}`))].join(', ') || 'none'
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', `${ref} does not publish ${target}/${protocol}; it publishes ${others}`, {
      kind: 'service',
      ref,
    })
  }
  const { address = '0.0.0.0', published } = found
  const text = `${isIPv6(address) ? `[${address}]` : address}:${published}`
  session.output.value({ address, port: published, nodeName: container.nodeName }, text, text)
  return exitCodes.done
}

async function images(session: CliSession, refs: readonly string[]): Promise<ExitCode> {
  const { output } = session
  const { list } = await readContainers(session, refs)
  const rows = list.items.map(({ name, image, imageId, imageBytes }) => {
    const [, repository = image, tag, digest] = /^(.*?)(?::([^:/@]+))?(@.*)?$/.exec(image) ?? []
    return {
      container: name,
      repository,
      tag: tag ?? 'latest',
      digest: digest?.slice(1),
      id: imageId.replace('sha256:', ''),
      sizeBytes: imageBytes,
    }
  })
  const items = output.options.quiet ? [...new Map(rows.map((row) => [row.id, row])).values()] : rows
  const columns: readonly Column<(typeof rows)[number]>[] = [
    { head: 'CONTAINER', text: ({ container }) => container },
    { head: 'REPOSITORY', text: ({ repository }) => repository },
    { head: 'TAG', text: ({ tag }) => tag },
    { head: 'IMAGE ID', text: ({ id }) => id.slice(0, 12) },
    { head: 'SIZE', text: ({ sizeBytes }) => formatMemory(sizeBytes) },
  ]
  output.list({ ...list, items }, columns, ({ id }) => id)
  return exitCodes.done
}

async function stats(session: CliSession, refs: readonly string[], { stream }: { readonly stream: boolean }): Promise<ExitCode> {
  const { selected } = await readDeployed(session, refs)
  const { tasks } = await session.cluster()
  for (;;) {
    const lists = await Promise.all(selected.map(({ name }) => tasks.list({ service: name }, session.call)))
    const code = await printStats(session, lists.flatMap(({ items }) => items).filter(isMeasurable), { skipsEnded: true })
    if (!stream) return code
    await pause(session.deps.clock, statsPauseMs, session.signal)
    session.signal.throwIfAborted()
  }
}
