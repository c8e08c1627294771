import { abilitiesOf, abilityNamesOf, type Declarations } from '../../model/nodes/driver-abilities.js'
import type { MinimalDriver } from './minimal-driver.js'

/**
 * The abilities of each driver, such as `exec` or `mounts`, for the description that a node sends to the leader. A driver is left
 * out if its abilities equal the defaults for its name, so a node with only the built-in drivers needs no particular feature
 * level.
 */
export function declarationsOf(drivers: readonly MinimalDriver[]): Declarations {
  // The leader addresses image and volume calls to a node, not a driver, so only the first driver with a `store` can serve them.
  const storing = drivers.find(({ store }) => store !== undefined)
  return Object.fromEntries(
    drivers.flatMap((driver) => {
      const { name, abilities } = driver
      if (abilities === undefined) return []
      const abilityNames = abilityNamesOf(abilitiesOf(name, { [name]: driver === storing ? [...abilities, 'store'] : abilities }))
      // What the leader takes this driver to do without a declaration. That is exact for a built-in name. For any other it is a
      // guess (`isAssumed`), so the driver is always listed.
      const known = abilitiesOf(name)
      return !known.isAssumed && abilityNamesOf(known).join() === abilityNames.join() ? [] : [[name, abilityNames]]
    }),
  )
}
