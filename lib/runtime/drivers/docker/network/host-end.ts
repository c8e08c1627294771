/** Decides whether a container stopped because its Docker engine or its host shut down, or exited by itself. */
import { stat } from 'node:fs/promises'
import { uptime } from 'node:os'
import type Dockerode from 'dockerode'
import { isHostStopping } from '../../../../base/systemd.js'
import { legacyTaskText } from '../../../../model/legacy-text/tasks.js'
import { type Engine, statusOf } from '../engine.js'

type Ended = Pick<Dockerode.ContainerInspectInfo['State'], 'StartedAt' | 'FinishedAt' | 'ExitCode'>

/** The codes that a starting engine gives to containers that it finds dead, or kills. */
const codesOfRecovery = [137, 255]

/** @throws if the engine does not respond */
export async function endedWithHost(engine: Engine, state: Ended): Promise<boolean> {
  // At a shutdown, systemd may signal the containers before it stops their engine and the peer.
  const [startedAtMs, isStopping] = await Promise.all([engineStartMs(engine), isHostStopping()])
  return isStopping || endedBeforeEngineStart(state, startedAtMs)
}

/** The reason of a task that has ended with its engine or its host. */
export function hostEndText({ StartedAt }: Pick<Ended, 'StartedAt'>, bootedAtMs = Date.now() - uptime() * 1_000): string {
  const detail = Date.parse(StartedAt) < bootedAtMs ? 'the host has rebooted or lost power' : ''
  return legacyTaskText({ code: 'engine-lost', detail })
}

/**
 * True if the container ran under an earlier engine and did not survive into this one. The engine does not record why a container
 * ended, so a container that finished by itself before the restart, unseen by its peer, counts too. Pure.
 */
export function endedBeforeEngineStart({ StartedAt, FinishedAt, ExitCode }: Ended, engineStartedAtMs: number): boolean {
  if (!(Date.parse(StartedAt) < engineStartedAtMs)) return false
  return Date.parse(FinishedAt) <= engineStartedAtMs || codesOfRecovery.includes(ExitCode)
}

/**
 * Estimates when the engine started, which the API does not report. Docker recreates its default network at each start, after it
 * has dealt with the previous containers. The socket's modification time covers engines without that network, but the socket
 * outlasts the engine if systemd holds it.
 */
async function engineStartMs(engine: Engine): Promise<number> {
  const [bridge, socket] = await Promise.all([
    engine.read<Dockerode.NetworkInspectInfo>('/networks/bridge').catch((error: unknown) => {
      if (statusOf(error) === undefined) throw error
    }),
    // the network's creation time may be enough
    stat(engine.socket).catch(() => undefined),
  ])
  const isDockers = bridge?.Options?.['com.docker.network.bridge.default_bridge'] === 'true'
  // Future times are ignored: after the clock was set back, they would make every exit look like an engine restart.
  return Math.max(0, ...[isDockers ? Date.parse(bridge.Created) : 0, socket?.mtimeMs ?? 0].filter((atMs) => atMs <= Date.now()))
}
