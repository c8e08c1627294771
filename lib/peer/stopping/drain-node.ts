import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { pause } from '../../base/pause.js'
import type { Call } from '../../protocol/contract/call.js'
import { deadlineMsMax } from '../../protocol/contract/call.js'
import type { Cluster } from '../../protocol/contract/cluster.js'

export interface DrainOptions {
  readonly node: string
  /** Makes its calls as the node itself, not as an operator. */
  readonly nodes: Cluster['nodes']
  readonly clock: Clock
  readonly logger: Logger
  readonly timeoutMs: number
  /** Aborts once no quorum remains to move the tasks. */
  readonly quorumGone?: AbortSignal
  /**
   * Records that an active node is drained only in order to stop, so that `NodeReactivator` reverts it. Called before the drain,
   * because the process may be killed or the response lost.
   */
  draining(): Promise<void>
}

const checkIntervalMs = 100

/** Moves the node's tasks elsewhere before it stops; gives up after `timeoutMs`. Never rejects. */
export async function drainNode(options: DrainOptions): Promise<void> {
  const { node, nodes, logger, timeoutMs, draining, quorumGone } = options
  const call = { deadlineMs: Math.min(timeoutMs, deadlineMsMax), ...(quorumGone && { signal: quorumGone }) }
  const recordTemporaryDrain = async (): Promise<boolean> => {
    try {
      await draining()
      return true
    } catch (error) {
      logger.warn(
        { error: messageOf(error) },
        'could not save that this drain is temporary: the node may have to be activated after its restart',
      )
      return false
    }
  }
  try {
    const { availability } = await nodes.get(node, call)
    const isRecorded = availability !== 'active' || (await recordTemporaryDrain())
    if (availability !== 'drain') await nodes.drain(node, call)
    await waitUntilTasksGone(options, call)
    if (!isRecorded) await recordTemporaryDrain() // the disk may have room again
  } catch (error) {
    if (quorumGone?.aborted) logger.info({ node }, 'the whole cluster stops: its tasks stop with it')
    else logger.warn({ error: messageOf(error) }, 'could not drain; stopping anyway')
  }
}

async function waitUntilTasksGone({ node, nodes, clock, timeoutMs }: DrainOptions, call: Call): Promise<void> {
  const endMs = clock.now() + timeoutMs
  for (;;) {
    const { tasks } = await nodes.get(node, call)
    if (tasks === 0 || clock.now() >= endMs) return
    await pause(clock, checkIntervalMs, call.signal)
  }
}
