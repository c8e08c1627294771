/** Compose mounts the files of secrets and configs, so a restart applies an edit. In skein, only a deploy does. */

import type { Stack } from '../../../model/stacks/loaded-stack.js'
import type { Call } from '../../../protocol/contract/call.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import { generationsOf, namesUsed } from '../compose/generations.js'
import { holds } from '../deploy/payloads.js'

/** One warning for each secret or config whose content in the project differs from what one of the services has. */
export async function editedFileWarnings(
  world: { readonly cluster: Cluster; readonly call: Call },
  stack: Pick<Stack, 'secrets' | 'configs'>,
  services: readonly Service[],
): Promise<readonly string[]> {
  const warnings: string[] = []
  for (const kind of ['secret', 'config'] as const) {
    const given = stack[`${kind}s`]
    const stored = given.length === 0 ? [] : (await world.cluster[`${kind}s`].list({}, world.call)).items
    for (const payload of given)
      for (const { id, name } of generationsOf(payload, stored)) {
        const users = services.flatMap(({ spec }) => (namesUsed(spec, kind).includes(name) ? spec.name : []))
        if (users.length === 0 || (await holds(world, { kind, id }, payload.data))) continue
        warnings.push(
          `${kind} ${payload.name} was edited, but the old content stays in ${users.join(', ')}; to apply the edit, run skein compose up -d`,
        )
      }
  }
  return warnings
}
