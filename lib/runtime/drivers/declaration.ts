import { abilitiesOf, abilityNamesOf, type Declarations } from '../../model/nodes/driver-abilities.js'
import type { RuntimeDriver } from './driver.js'

/**
 * What these drivers declare, as a node's description has it. A declaration is left out if `abilitiesOf` gives the same without
 * it, so the record of a node with the built-in drivers needs no level.
 */
export function declarationsOf(drivers: readonly RuntimeDriver[]): Declarations {
  // The leader addresses a node, not a driver, so only one store of a peer can respond.
  const storing = drivers.find(({ store }) => store !== undefined)
  return Object.fromEntries(
    drivers.flatMap((driver) => {
      const { name, abilities } = driver
      if (abilities === undefined) return []
      const abilityNames = abilityNamesOf(abilitiesOf(name, { [name]: driver === storing ? [...abilities, 'store'] : abilities }))
      const known = abilitiesOf(name)
      return !known.isAssumed && abilityNamesOf(known).join() === abilityNames.join() ? [] : [[name, abilityNames]]
    }),
  )
}
