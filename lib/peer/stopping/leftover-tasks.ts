/** Ends what an earlier start has kept running, for a peer that learns during its start that its node was removed. */

import { messageOf } from '../../base/errors.js'
import { invokeCallback, notifyListener } from '../../base/user-code.js'
import { driverDirOf } from '../../runtime/drivers/driver-dir.js'
import { persistentProxiesOf } from '../../runtime/ingress/index.js'
import type { PeerState } from '../wiring/peer-state.js'

/** A driver that recovers no task removes all that it finds of its node. An agent has done so itself. Never rejects. */
export async function stopLeftoverTasks({ agent, dir, stored, options: { drivers, logger } }: PeerState): Promise<void> {
  if (dir === undefined || stored === undefined) return
  try {
    for (const driver of agent === undefined ? drivers : []) {
      if (driver.recover === undefined) continue
      notifyListener(`driver ${driver.name}: attach`, driver.attach?.bind(driver), {
        node: stored.node,
        dir: driverDirOf(dir.path, driver.name),
        logger,
        statusChanged() {},
      })
      await invokeCallback('recover', () => driver.recover?.([])).finally(() => driver.close?.())
    }
    await (await persistentProxiesOf(dir.path)).end()
  } catch (error) {
    logger.warn({ why: messageOf(error) }, 'could not stop the tasks of this removed node; run skein down')
  }
}
