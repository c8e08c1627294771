/**
 * Checks at the end of a pairwise test case that no operation has exposed the service's password to a user with the viewer role.
 * `redactValues` is the filter that redacts API responses for viewers.
 */
import { redactValues } from '../../../../lib/model/tenants/hidden.js'
import { names, password } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'

export async function checkPrivacy({ cluster, checker }: PairSimulation): Promise<void> {
  const responses = {
    service: await cluster.services.get(names.service),
    versions: await cluster.services.versions(names.service),
    tasks: await cluster.tasks.list(),
    problems: await cluster.problems(),
  }
  for (const [what, response] of Object.entries(responses))
    if (JSON.stringify(redactValues(response)).includes(password))
      checker.finds({ promise: 'privacy', text: `a viewer reads the password in the ${what}` })
}
