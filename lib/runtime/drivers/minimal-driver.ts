/** Says which parts a custom driver must have, and supplies the others. */
import type { Assigned, RuntimeDriver, Unit } from './driver.js'

/** The least that skein accepts as a driver: `name` and `prepare`. It may have any other member of `RuntimeDriver`. */
export interface MinimalDriver extends Omit<RuntimeDriver, 'describe' | 'prepare' | 'recover'> {
  /** The capacity for tasks. Only a driver with the ability `remote` needs it. */
  describe?: RuntimeDriver['describe']
  /** Does everything except starting the task. An error makes the task `rejected`. */
  prepare(task: Assigned, signal: AbortSignal): Promise<MinimalUnit>
  /** Returns the units that survived a restart of the agent, by task id. */
  recover?(tasks: readonly Assigned[]): Promise<ReadonlyMap<string, MinimalUnit>>
}

/**
 * The least that skein accepts as a unit: `start`, `wait` and `stop`. Without `logs`, the task's log is empty. Without `remove`,
 * nothing is cleaned up.
 */
export type MinimalUnit = Omit<Unit, 'logs' | 'remove'> & Partial<Pick<Unit, 'logs' | 'remove'>>

const unitDefaults: Pick<Unit, 'logs' | 'remove'> = {
  async *logs() {},
  async remove() {},
}

/** Says why a value is not a driver, or returns undefined if it is one. */
export function driverProblem(value: unknown): string | undefined {
  if (typeof value === 'function') return 'expected a driver; call the function that creates it'
  if (typeof value !== 'object' || value === null) return 'expected a driver, which is an object with name and prepare()'
  const { name, prepare, describe, abilities } = value as Partial<MinimalDriver>
  if (typeof name !== 'string') return 'the driver has no name; expected a string, which specs give as task.driver'
  if (typeof prepare !== 'function') return `driver ${name} has no prepare(); expected a method that returns a task's unit`
  if (typeof describe !== 'function' && Array.isArray(abilities) && abilities.includes('remote'))
    return `driver ${name} is remote, and has no describe(); expected a method that returns { cpus, memoryBytes }`
  return undefined
}

/** Returns a complete unit unchanged. A value that is no object is also returned, for the caller to reject. */
export function withUnitDefaults(unit: MinimalUnit): Unit {
  if (typeof unit !== 'object' || unit === null || (unit.logs && unit.remove)) return unit as Unit
  // A copy would miss what `start` sets later, such as `host`. The unit may be frozen or have private fields, so it is not the
  // proxy's target, and stays the `this` of its methods.
  return new Proxy(unitDefaults as Unit, {
    get(defaults, key) {
      const value: unknown = Reflect.get(unit, key) ?? Reflect.get(defaults, key)
      return typeof value === 'function' ? value.bind(unit) : value
    },
  })
}
