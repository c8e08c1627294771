/** Tells a container that ended with its engine or its host from one that ended by itself. */
import { stat } from 'node:fs/promises'
import type Dockerode from 'dockerode'
import { isHostStopping } from '../../../../base/systemd.js'
import { type Engine, statusOf } from '../engine.js'

type Ended = Pick<Dockerode.ContainerInspectInfo['State'], 'StartedAt' | 'FinishedAt' | 'ExitCode'>

/** The codes that a starting engine gives to containers that it finds dead, or kills. */
const codesOfRecovery = [137, 255]

/** @throws if the engine does not answer */
export async function endedWithHost(engine: Engine, state: Ended): Promise<boolean> {
  // At a shutdown, systemd may signal the containers before it stops their engine and the peer.
  const [startedAtMs, isStopping] = await Promise.all([engineStartMs(engine), isHostStopping()])
  return isStopping || endedBeforeEngineStart(state, startedAtMs)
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
 * The API has no start time. Docker creates its default network anew at each start, after it has dealt with the containers of
 * the last. The socket serves for engines without that network, but it outlasts the engine if systemd holds it.
 */
async function engineStartMs(engine: Engine): Promise<number> {
  const [bridge, socket] = await Promise.all([
    engine.read<Dockerode.NetworkInspectInfo>('/networks/bridge').catch((error: unknown) => {
      if (statusOf(error) === undefined) throw error
    }),
    stat(engine.socket).catch(() => undefined), // the network's time may do
  ])
  const isDockers = bridge?.Options?.['com.docker.network.bridge.default_bridge'] === 'true'
  // After the clock was set back, a time in the future would make every end look like the engine's.
  return Math.max(0, ...[isDockers ? Date.parse(bridge.Created) : 0, socket?.mtimeMs ?? 0].filter((atMs) => atMs <= Date.now()))
}
