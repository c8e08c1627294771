/**
 * Stops the containers and proxies left running by the previous peer process, when a starting peer learns that its node was
 * removed from the cluster.
 */

import { messageOf } from '../../base/errors.js'
import { invokeCallback } from '../../base/user-code.js'
import { driverDirOf } from '../../runtime/drivers/driver-dir.js'
import { attachDriver, releaseDriver } from '../../runtime/drivers/driver-users.js'
import { persistentProxiesOf } from '../../runtime/ingress/index.js'
import type { PeerState } from '../wiring/peer-state.js'

/**
 * Calling a driver's `recover` with no tasks makes it remove everything that belongs to this node. If the agent was started, it
 * has already done that. Never rejects.
 */
export async function stopLeftoverTasks({ agent, dir, stored, options: { drivers, logger } }: PeerState): Promise<void> {
  if (dir === undefined || stored === undefined) return
  try {
    for (const driver of agent === undefined ? drivers : []) {
      if (driver.recover === undefined) continue
      attachDriver(driver, dir, {
        node: stored.node,
        dir: driverDirOf(dir.path, driver.name),
        logger,
        statusChanged() {},
      })
      await invokeCallback('recover', () => driver.recover?.([])).finally(() => releaseDriver(driver, dir))
    }
    await (await persistentProxiesOf(dir.path)).end()
  } catch (error) {
    logger.warn({ why: messageOf(error) }, 'could not stop the tasks of this removed node; run skein down')
  }
}
