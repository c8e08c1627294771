import { deadlineMsMax } from '../../api/call-limits.js'
import type { Call, Cluster } from '../../api/types.js'
import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { pause } from '../../base/pause.js'

export interface DrainWishes {
  readonly node: string
  /** Asked in the node's own name. */
  readonly nodes: Cluster['nodes']
  readonly clock: Clock
  readonly logger: Logger
  readonly timeoutMs: number
  /** Aborts once nobody is left who could move them. */
  readonly deserted?: AbortSignal
  /** It is active, so this is for the stop alone: `Undraining` takes it back. Told before it is drained: who stops may be killed, and the answer be lost. */
  draining(): Promise<void>
}

const lookMs = 100

/** Moves the node's tasks elsewhere before it stops; gives up after `timeoutMs`. Never rejects. */
export async function drainNode(wishes: DrainWishes): Promise<void> {
  const { node, nodes, logger, timeoutMs, draining, deserted } = wishes
  const call = { deadlineMs: Math.min(timeoutMs, deadlineMsMax), ...(deserted && { signal: deserted }) }
  const keep = async (): Promise<boolean> => {
    try {
      await draining()
      return true
    } catch (error) {
      logger.warn(
        { error: messageOf(error) },
        'that this node is drained only to stop could not be kept: it may have to be activated',
      )
      return false
    }
  }
  try {
    const { availability } = await nodes.get(node, call)
    const isKept = availability !== 'active' || (await keep())
    if (availability !== 'drain') await nodes.drain(node, call)
    await tasksGone(wishes, call)
    if (!isKept) await keep() // the disk may have room again
  } catch (error) {
    if (deserted?.aborted) logger.info({ node }, 'the whole cluster stops: its tasks end with it')
    else logger.warn({ error: messageOf(error) }, 'could not drain; stopping anyway')
  }
}

async function tasksGone({ node, nodes, clock, timeoutMs }: DrainWishes, call: Call): Promise<void> {
  const endMs = clock.now() + timeoutMs
  for (;;) {
    const { tasks } = await nodes.get(node, call)
    if (tasks === 0 || clock.now() >= endMs) return
    await pause(clock, lookMs, call.signal)
  }
}
