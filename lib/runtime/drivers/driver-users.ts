/**
 * Tracks the peers of this process that use each driver, because a program may pass one driver to several. Its `close` may end all
 * its tasks, so that waits for the last peer.
 */
import { notifyListener } from '../../base/user-code.js'
import type { DriverHost } from './driver.js'
import type { MinimalDriver } from './minimal-driver.js'

interface Use {
  readonly users: Set<object>
  /** The peers that have attached the driver since it was last closed. */
  attached: number
}

const uses = new WeakMap<MinimalDriver, Use>()

/** @param user Stands for the peer. @throws what the driver's `attach` throws */
export function attachDriver(driver: MinimalDriver, user: object, host: DriverHost): void {
  notifyListener(`driver ${driver.name}: attach`, driver.attach?.bind(driver), host)
  const use = uses.get(driver) ?? { users: new Set(), attached: 0 }
  uses.set(driver, use)
  use.users.add(user)
  use.attached++
}

/** True if another peer has attached the driver first. What the driver holds then belongs to that peer's tasks. */
export function isSecondUse(driver: MinimalDriver): boolean {
  return (uses.get(driver)?.attached ?? 0) > 1
}

/** Closes the driver unless another peer uses it. It gets one `close` for each `attach`, because it may count them. */
export async function releaseDriver(driver: MinimalDriver, user: object): Promise<void> {
  const use = uses.get(driver)
  use?.users.delete(user)
  if (use !== undefined && use.users.size > 0) return
  uses.delete(driver)
  for (let left = use?.attached ?? 1; left > 0; left--) await driver.close?.()
}
