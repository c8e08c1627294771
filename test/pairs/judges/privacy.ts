/** No operation copies a password to a place that the viewers' filter misses. */
import { withoutValues } from '../../../lib/model/tenants/hidden.js'
import { names, password } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'

export async function judgePrivacy({ cluster, judge }: PairSimulation): Promise<void> {
  const answers = {
    service: await cluster.services.get(names.service),
    versions: await cluster.services.versions(names.service),
    tasks: await cluster.tasks.list(),
    problems: await cluster.problems(),
  }
  for (const [what, answer] of Object.entries(answers))
    if (JSON.stringify(withoutValues(answer)).includes(password))
      judge.finds({ promise: 'privacy', text: `a viewer reads the password in the ${what}` })
}
