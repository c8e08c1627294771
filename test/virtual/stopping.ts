/**
 * The fixture for tests that stop and start services: three managers and some workers in virtual time. Tasks are functions that
 * log `+LABEL` when they start, `-LABEL` when they are stopped, and `LABEL done` when they finish. They run only on workers, so
 * any manager can restart without affecting them.
 */
import { once } from 'node:events'
import { pause } from '../../lib/base/pause.js'
import { inlineDriver, type ServiceSpec } from '../../lib/index.js'
import type { InlineContext } from '../../lib/runtime/drivers/index.js'
import { leaderOf } from '../cluster/test-nodes.js'
import { clock, pass, startCluster, type Teardown } from './support.js'

export const placement = { constraints: ['node.role==worker'] }
export const serviceStoppedError = { code: 'ERR_SKEIN_PRECONDITION', detail: { reason: 'service-stopped' } }
export const waiting = { wait: true }

/** The function `serve LABEL` runs until it is stopped, `work LABEL MS` for that time, and `crash LABEL` fails. */
export function spec(name: string, command: string, more: Partial<ServiceSpec> = {}): ServiceSpec {
  return { name, placement, task: { driver: 'inline', command: command.split(' ') }, ...more }
}

export function stackOf(services: Record<string, { command: string; deploy?: object; [key: string]: unknown }>) {
  const full = Object.entries(services).map(([name, each]) => [
    name,
    { 'x-skein-driver': 'inline', ...each, deploy: { placement, ...each.deploy } },
  ])
  return { name: 'shop', text: JSON.stringify({ services: Object.fromEntries(full) }, undefined, 1) }
}

export async function startRecordingCluster(t: Teardown, workers = 1) {
  const log: string[] = []
  const recorded = (run: (context: InlineContext) => Promise<unknown>) => async (context: InlineContext) => {
    const [label] = context.args
    log.push(`+${label}`)
    await run(context)
    log.push(context.signal.aborted ? `-${label}` : `${label} done`)
  }
  const functions = {
    serve: recorded(({ signal }) => once(signal, 'abort')),
    work: recorded(({ signal, args }) => pause(clock, Number(args[1]), signal)),
    crash: recorded(() => Promise.reject(new Error('broken'))),
  }
  const cluster = await startCluster(t, { workers, options: { drivers: [inlineDriver({ functions })] } })
  return {
    ...cluster,
    log,
    /** Returns the log's entries, and clears it. */
    takeEvents: () => log.splice(0),
    async changeLeader(thenMs = 10_000): Promise<void> {
      const leader = await leaderOf(cluster)
      await leader.stop()
      await pass(5_000)
      await leader.start()
      await pass(thenMs)
    },
  }
}
