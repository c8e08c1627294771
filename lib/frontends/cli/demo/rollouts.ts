/** The demo's rolling update, and its bad update that rolls back. */

import { isSkeinError } from '../../../base/errors.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import type { DemoContext } from './context.js'
import { checkAllRespond, msSince, waitForRunning } from './observe.js'

const service = 'demo_web'
/** Each task gets a free port, so a replica's old and new tasks can overlap. A short monitoring period keeps the demo fast. */
const update = { order: 'start-first', monitorMs: 500 } as const
const crashMessage = 'cannot read its settings'

/** Rolls out the next release, and returns its number. */
export async function rollOutGood(cluster: Cluster): Promise<string | undefined> {
  const { spec } = await cluster.services.update(
    service,
    ({ task, ...rest }) => ({
      ...rest,
      update,
      task: { ...task, env: { ...task.env, RELEASE: String(Number(task.env?.RELEASE ?? 1) + 1) } },
    }),
    { wait: true, onWarning: () => undefined },
  )
  return spec.task.env?.RELEASE
}

/** Rolls out a release that crashes, and returns why it was rolled back. @throws if the rollout ends in any other way */
export async function rollOutBad(cluster: Cluster): Promise<{ readonly reason: string; readonly lines: readonly string[] }> {
  const command = [process.execPath, '-e', `console.error('${crashMessage}'); process.exit(1)`]
  // Monitor for longer, because on a busy host the task may take a while to crash.
  const longMonitoredUpdate = { ...update, monitorMs: 30_000 }
  try {
    await cluster.services.update(
      service,
      (spec) => ({ ...spec, update: longMonitoredUpdate, task: { ...spec.task, command } }),
      {
        wait: true,
        // The demo reports the crash itself, and a line on stderr would garble its live view.
        onWarning: () => undefined,
      },
    )
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_ROLLED_BACK')) return error.detail
    throw error
  }
  throw new Error('the bad release was not rolled back')
}

/** Checks both updates, and records their durations in `ms`. A check returns the reason for a failure, or undefined. */
export async function playRollouts({ fleet, cluster, ms, check }: DemoContext, replicas: number): Promise<void> {
  const runningIds = async (): Promise<readonly string[]> => (await waitForRunning(cluster, fleet, replicas)).map(({ id }) => id)
  await check('a rolling update replaces every task', async () => {
    const [before, fromMs] = [await runningIds(), performance.now()]
    await rollOutGood(cluster)
    ms.updated = msSince(fromMs)
    const left = (await runningIds()).find((id) => before.includes(id))
    return left === undefined ? await checkAllRespond(cluster) : `${left} was not replaced`
  })
  await check('a bad update rolls back and stops no task', async () => {
    const [before, fromMs] = [await runningIds(), performance.now()]
    const { lines } = await rollOutBad(cluster)
    ms.rolledBack = msSince(fromMs)
    if (!lines.includes(crashMessage)) return 'the last lines of the failed task are missing'
    return (await runningIds()).join() === before.join() ? await checkAllRespond(cluster) : 'a good task was replaced'
  })
}
