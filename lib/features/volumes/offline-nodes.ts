/** Checks that several volumes can be deleted, before the first of them is. */

import { SkeinError } from '../../base/errors.js'
import type { ControlWorld } from '../../control/manager/api/world.js'
import { lookUpMs } from '../../control/manager/engines/engines.js'
import { unscopedData } from '../../model/data/volume.js'
import { engineDriverOf } from '../../model/nodes/driver-status.js'
import { homeOf } from '../../protocol/store/nouns/volume/queries.js'

/**
 * A node that has just failed still counts as ready, so its engine is asked.
 * @param isEverywhere Any node with an engine may have an unbound volume.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION
 */
export async function refuseOfflineNodes(
  { store, engines }: Pick<ControlWorld, 'store' | 'engines'>,
  bindings: readonly string[],
  isEverywhere: boolean,
): Promise<void> {
  const view = store.view()
  const withEngines = isEverywhere ? [...view.nodes()].filter((node) => engineDriverOf(node) !== undefined) : []
  const homes = [
    ...bindings.flatMap((name) => {
      const home = homeOf(view, name)
      return home === undefined ? [] : { ...home, what: `volume ${unscopedData(name)}` }
    }),
    ...withEngines.map(({ id, name }) => ({ node: id, nodeName: name, what: "a global service's volume" })),
  ]
  const asked = engines.nodes().filter(({ id }) => homes.some(({ node }) => node === id))
  const answered = new Set((await engines.askAll(asked, 'listVolumes', {}, 2 * lookUpMs)).map(({ node }) => node.id))
  const lines = homes.flatMap(({ node, nodeName, what }) =>
    answered.has(node) ? [] : `${what} is on ${nodeName}, which is offline`,
  )
  if (lines.length === 0) return
  const words = `${lines.join('; ')}; bring the node back, or remove the stack without its volumes; nothing was removed`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'node is down', reason: 'node-unavailable' })
}
