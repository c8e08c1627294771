/** Lists and signals the processes in a service's running containers on this node. */

import type { ContainerProcesses, SignalledContainer } from '../../../../model/tasks/engine-container.js'
import { type Engine, ignoreStatuses } from '../engine.js'
import { listContainers } from '../host/list-containers.js'

interface Target {
  readonly node: string
  readonly service: string
}

/** How long a container has to exit on a signal. A signal that it survives, such as a reload, takes this long to report. */
const exitWithinMs = 2_000

export async function signalContainers(
  engine: Engine,
  order: Target & { readonly signal: string },
  signal: AbortSignal,
): Promise<readonly SignalledContainer[]> {
  return await inEachRunning(engine, order, signal, async (path) => {
    await engine.call('POST', `${path}/kill`, { query: { signal: order.signal }, signal })
    const patience = AbortSignal.timeout(exitWithinMs)
    try {
      await engine.call('POST', `${path}/wait`, { signal: AbortSignal.any([signal, patience]) }).catch(ignoreStatuses(404))
    } catch (error) {
      if (!patience.aborted) throw error
    }
    return { hasExited: !patience.aborted }
  })
}

export async function listProcesses(engine: Engine, target: Target, signal: AbortSignal): Promise<readonly ContainerProcesses[]> {
  return await inEachRunning(engine, target, signal, async (path) => {
    const { Titles, Processes } = await engine.read<{ Titles: string[]; Processes: string[][] | null }>(`${path}/top`, { signal })
    return { titles: Titles, processes: Processes ?? [] }
  })
}

/** Leaves out a container that has stopped or was removed since it was listed. */
async function inEachRunning<Result>(
  engine: Engine,
  { node, service }: Target,
  signal: AbortSignal,
  work: (path: string) => Promise<Result>,
): Promise<readonly (Result & { readonly name: string })[]> {
  const running = (await listContainers(engine, node, service, signal)).filter(({ isRunning }) => isRunning)
  const results = running.map(async ({ id, name }) => {
    const result = await work(`/containers/${id}`).catch(ignoreStatuses(404, 409))
    return result === undefined ? [] : [{ ...result, name }]
  })
  return (await Promise.all(results)).flat()
}
