/** Finds the access keys that are in use and about to expire. Pure. */

import { dayMs } from '../../base/clock.js'
import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import { closedBecause, type ProblemOutcome, recovered } from '../../control/manager/problem-outcome.js'
import { formatRoundedDuration } from '../../model/nodes/host-measures.js'
import { holderOf, labelOfKey } from '../../model/tenants/access-key.js'

/** Both how early the problem is listed, and how recent the key's last use must be. It covers a weekly pipeline. */
const weekMs = 7 * dayMs
/** A key with a shorter lifetime is meant to expire soon, and would be listed for most of it. */
const lifetimeMsMin = 2 * weekMs

export function* findExpiringKeys({ view, wallMs }: ProblemContext): Generator<FoundProblem> {
  for (const key of view.accessKeys()) {
    const { id, name, role, createdAtMs, expiresAtMs = Infinity, usedAtMs = -Infinity } = key
    const leftMs = expiresAtMs - wallMs
    if (leftMs <= 0 || leftMs > weekMs || wallMs - usedAtMs > weekMs || expiresAtMs - createdAtMs < lifetimeMsMin) continue
    const holder = holderOf(key)
    const [create, revoke] = [`skein access create NAME --role ${role}`, `skein access revoke ${name}`].map((command) =>
      holder.namespace === undefined ? command : `${command} --namespace ${holder.namespace}`,
    )
    yield {
      id: `accessKey/${id}`,
      kind: 'certificate',
      severity: 'warning',
      title: `The access ${labelOfKey(holder)} is in use, and expires in ${formatRoundedDuration(leftMs)}`,
      detail: `at ${new Date(expiresAtMs).toISOString()}, its clients lose their connections, locks and queues`,
      remedy: `give its clients a new key (${create}), then run ${revoke}`,
      ...(holder.namespace !== undefined && { scope: holder.namespace }),
    }
  }
}

export function endOfExpiringKey({ view, wallMs }: ProblemContext, id: string): ProblemOutcome {
  const key = view.accessKey(id)
  return key !== undefined && wallMs >= (key.expiresAtMs ?? Infinity) ? closedBecause('the key has expired') : recovered
}
