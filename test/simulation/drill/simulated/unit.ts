/** The agent's handle (`Unit`) for one simulated container. It follows `lib/runtime/drivers/docker/container-unit`. */

import type { Clock } from '../../../../lib/base/clock.js'
import { SkeinError } from '../../../../lib/base/errors.js'
import { pause } from '../../../../lib/base/pause.js'
import { containerWaitMs } from '../../../../lib/model/tasks/outliving.js'
import type { ExecOptions } from '../../../../lib/model/tasks/task-io.js'
import { pauseOrThrow } from '../../../../lib/runtime/agent/waits.js'
import type { Unit, UnitEnd } from '../../../../lib/runtime/drivers/driver.js'
import { classifyExecError } from '../../../../lib/runtime/drivers/probe-failure.js'
import type { Container, Engine } from './engine.js'
import { archiveOf } from './uploads.js'

export interface UnitParts {
  /** Resolves once no earlier container blocks this one's volume or writable layer. */
  awaitPredecessors(signal: AbortSignal): Promise<void>
  /** Removes the container, now or when the engine is back. */
  release(): void
}

const engineLost = 'its Docker engine stopped or restarted'

export function unitOf(engine: Engine, container: Container, clock: Clock, parts: UnitParts): Unit {
  const ended = Promise.withResolvers<UnitEnd>()
  const finish = (end: UnitEnd): void => {
    parts.release()
    ended.resolve(end)
  }
  const engineLostError = (): Error => new SkeinError('ERR_SKEIN_UNREACHABLE', engineLost, { address: engine.host })
  // Report the exit once the engine responds. A stopped engine is waited for at most `containerWaitMs`, and a frozen one
  // indefinitely.
  void container.exit.promise.then(async (code) => {
    const untilMs = clock.now() + containerWaitMs
    do await pause(clock, engine.isUp && !engine.isFrozen ? 20 : 250)
    while (engine.isFrozen || (!engine.isUp && clock.now() < untilMs))
    finish({ code, ...(container.endedWithEngine && { why: engineLost }) })
  })
  const stop = async (): Promise<void> => {
    if (container.state === 'created') finish({ code: 137, why: 'stopped before it started' })
    engine.stop(container)
    await ended.promise
  }
  // Simulates a backup command, which slowly prints the volume as a tar archive.
  const printBackup = async ({ signal, onOutput }: ExecOptions): Promise<number> => {
    for (const part of archiveOf(engine.data.get(container.source ?? '')?.content ?? 0)) {
      await pauseOrThrow(clock, 500, signal)
      if (container.state === 'exited') return 137
      await onOutput?.('stdout', part)
    }
    return 0
  }
  return {
    async start(signal) {
      await parts.awaitPredecessors(signal)
      await pauseOrThrow(clock, 100, signal)
      if (engine.isUp) return engine.start(container)
      finish({ code: 126, why: engineLost })
      throw new Error(engineLost)
    },
    wait: () => ended.promise,
    stop,
    remove: stop,
    async *logs() {},
    async exec([command], options) {
      if (!engine.isUp) throw engineLostError()
      if (container.isUnreached || (engine.isFrozen && options.isProbe))
        throw classifyExecError(new Error('error dialing backend'), engine.host, options)
      if (options.backupKey !== undefined) return await printBackup(options)
      // Any other command acts as a health check, or as the readiness check if it is `ready`.
      return container.state === 'healthy' && !(command === 'ready' && container.isUnready) ? 0 : 1
    },
  }
}
