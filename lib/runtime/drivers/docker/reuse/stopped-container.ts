/**
 * Docker API calls that prepare a stopped container to be started again. In Compose mode, a slot's next task reuses the container
 * of the previous one.
 */

import type Dockerode from 'dockerode'
import { type ContainerSetup, endpointOf, type NetworkAttachment } from '../create-body.js'
import { emptyImage } from '../data/empty-image.js'
import { type Engine, ignoreStatuses } from '../engine.js'
import { engineTimeoutMs } from '../engine-watch.js'
import { dockerLabels } from '../labels.js'
import { defaultBridgeName } from '../network/default-bridge.js'
import { outputFrames, stampedLines, terminalFrames } from '../output.js'
import type { ContainerEndReason, ContainerRun } from './rules.js'

export type InspectedContainer = Dockerode.ContainerInspectInfo

/** Stops the container if it runs, with the signal and grace period that the engine has stored. Undefined if it is gone. */
export async function ensureStopped(engine: Engine, name: string): Promise<InspectedContainer | undefined> {
  const inspect = () => engine.read<InspectedContainer>(`/containers/${name}/json`).catch(ignoreStatuses(404))
  const found = await inspect()
  if (found === undefined || found.State.Status === 'removing' || found.State.Dead) return undefined
  if (!found.State.Running) return found
  await engine.call('POST', `/containers/${name}/stop`, { timeoutMs: Number.POSITIVE_INFINITY }).catch(ignoreStatuses(304, 404))
  return await inspect()
}

export function runOf(
  ending: ContainerEndReason,
  { State: { ExitCode, StartedAt, FinishedAt } }: InspectedContainer,
): ContainerRun {
  return { ending, exitCode: ExitCode, lastedMs: Date.parse(FinishedAt) - Date.parse(StartedAt) }
}

/** The time at which the container's log ends. The engine may timestamp the last lines later than `FinishedAt`. */
export async function logEndOf(engine: Engine, { Id, State, Config }: InspectedContainer): Promise<number> {
  let endMs = Math.max(0, Date.parse(State.FinishedAt) || 0)
  try {
    const query = { tail: 1, stdout: true, stderr: true, timestamps: true }
    const log = await engine.stream('GET', `/containers/${Id}/logs`, { query, signal: AbortSignal.timeout(engineTimeoutMs) })
    for await (const { at, lines } of stampedLines(Config.Tty ? terminalFrames(log) : outputFrames(log)))
      if (lines.length > 0) endMs = Math.max(endMs, at.getTime())
  } catch {
    // Some logging drivers cannot be read.
  }
  return endMs
}

/**
 * Reconnects the container to networks that were recreated, and so have a new id. A prune removes the networks of stopped
 * containers. Reconnecting is also the only way to add or remove its aliases.
 */
export async function reconnectNetworks(
  engine: Engine,
  { Id, NetworkSettings }: InspectedContainer,
  networks: readonly NetworkAttachment[],
): Promise<void> {
  for (const network of networks) {
    const joined = NetworkSettings.Networks[network.name]
    // The engine adds aliases of its own. Those of skein always include a `tasks.` name.
    const hasAliases = (joined?.Aliases ?? []).some((alias: string) => alias.startsWith('tasks.'))
    const wantsAliases = network.aliases.length > 0
    if (network.name === defaultBridgeName || (joined?.NetworkID === network.id && hasAliases === wantsAliases)) continue
    if (joined !== undefined)
      await engine.call('POST', `/networks/${network.name}/disconnect`, { body: { Container: Id, Force: true } })
    await engine.call('POST', `/networks/${network.name}/connect`, {
      body: { Container: Id, EndpointConfig: endpointOf(network) },
    })
  }
}

/**
 * Creates the bind mount sources that the leader now allows to be created, but that had to exist when the container was created.
 * The peer may lack the permission, so the engine creates them for a temporary container, whose start then fails on purpose.
 */
export async function createFolders(
  engine: Engine,
  { HostConfig }: InspectedContainer,
  { node, binds = [] }: ContainerSetup,
  task: string,
  signal: AbortSignal,
): Promise<void> {
  const Binds = binds.filter((bind) => !HostConfig.Binds?.includes(bind))
  if (Binds.length === 0) return
  const name = `skein-folders-${task}`
  const body = {
    Image: await emptyImage(engine, signal),
    Cmd: ['/never-started'],
    Labels: { [dockerLabels.node]: node, [dockerLabels.task]: task, [dockerLabels.container]: name },
    HostConfig: { Binds, NetworkMode: 'none' },
  }
  await engine.call('POST', '/containers/create', { query: { name }, body }).catch(ignoreStatuses(409))
  await engine.call('POST', `/containers/${name}/start`).catch(ignoreStatuses(400, 404, 500))
  await engine.call('DELETE', `/containers/${name}`, { query: { force: true } }).catch(ignoreStatuses(404, 409))
}
