/** Removes stacks for `skein stack rm`, `skein compose down` and `skein compose rm`. */
import type { RemoveStackOptions } from '../../../../protocol/contract/stacks.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { reachedText } from '../../print/progress.js'
import type { CliSession } from '../../session.js'
import { stackProgressOptions } from './stack-progress.js'

export async function removeStacks(session: CliSession, named: readonly string[], o: RemoveStackOptions): Promise<ExitCode> {
  const { stacks } = await session.cluster()
  const confirm: RemoveStackOptions['confirm'] = async (doomed) => {
    if (doomed.volumes.length > 0) await printVolumesToDelete(session, doomed.volumes)
    return (await o.confirm?.(doomed)) ?? true
  }
  const done = await stacks.remove(named, { ...stackProgressOptions(session), ...o, confirm })
  const { removed, secretsRemoved, configsRemoved, networksRemoved, volumesRemoved = [] } = done
  const lines = [
    ...removed.map((name) => `- ${name} removed`),
    ...secretsRemoved.map((name) => `- secret ${name} removed`),
    ...configsRemoved.map((name) => `- config ${name} removed`),
    ...networksRemoved.map((name) => `- network ${name} removed`),
    ...volumesRemoved.map((name) => `- volume ${name} deleted`),
    ...done.ended.map(reachedText),
  ]
  const more = { ...(secretsRemoved.length > 0 && { secretsRemoved }), ...(o.volumes && { volumesRemoved }) }
  const names = [...removed, ...secretsRemoved, ...configsRemoved, ...networksRemoved, ...volumesRemoved]
  session.output.value(
    { removed, configsRemoved, networksRemoved, ...more },
    lines.length > 0 ? lines : 'there was nothing to remove',
    names,
  )
  return exitCodes.done
}

async function printVolumesToDelete(session: CliSession, volumes: readonly string[]): Promise<void> {
  const cluster = await session.cluster()
  const [{ cluster: id }, { items }] = await Promise.all([
    cluster.clusterStatus(session.call),
    cluster.volumes.list(session.call),
  ])
  const nodeOf = (name: string) => items.find((each) => each.name === name)?.nodeName ?? 'each node'
  session.output.print([
    `these volumes of cluster ${id} will be deleted:`,
    ...volumes.map((name) => `  ${name} on ${nodeOf(name)}`),
  ])
}
