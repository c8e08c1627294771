/**
 * Holds the logs that drivers have kept of tasks from before this start. The next complete assignment decides which of them stay.
 */

import { messageOf } from '../../../base/errors.js'
import type { Logger } from '../../../base/logger.js'
import { invokeCallback } from '../../../base/user-code.js'
import type { KeptLog } from '../../drivers/driver.js'
import { isSecondUse } from '../../drivers/driver-users.js'
import type { MinimalDriver } from '../../drivers/minimal-driver.js'
import { callDriver, type DriverCaller, requireMapByTask } from '../driver-calls.js'

export class EarlierLogs {
  readonly #logger: Logger
  readonly #byTask = new Map<string, KeptLog>()

  constructor(logger: Logger) {
    this.#logger = logger
  }

  /** Collects the logs of earlier tasks. Never rejects, because the node works without them. */
  async find(drivers: readonly MinimalDriver[], caller: DriverCaller): Promise<void> {
    for (const driver of drivers.filter((each) => !isSecondUse(each))) {
      try {
        const retained = await callDriver(driver, 'kept', async () => requireMapByTask('kept', await driver.kept?.()), caller)
        for (const [id, log] of retained) this.#byTask.set(id, log)
      } catch (error) {
        this.#logger.warn({ driver: driver.name, why: messageOf(error) }, 'the lines of earlier tasks cannot be read')
      }
    }
  }

  /** Hands the task's log over to its runner. */
  claim(task: string): KeptLog | undefined {
    const log = this.#byTask.get(task)
    this.#byTask.delete(task)
    return log
  }

  /** Removes the old logs that no assigned task has claimed. */
  removeUnclaimed(): void {
    for (const [id, log] of this.#byTask)
      invokeCallback('remove', () => log.remove()).catch((error: unknown) =>
        this.#logger.warn({ task: id, why: messageOf(error) }, 'could not remove old lines'),
      )
    this.#byTask.clear()
  }
}
