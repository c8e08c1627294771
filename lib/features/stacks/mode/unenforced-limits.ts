/** Finds the services whose limits none of their nodes can enforce. A node would reject such a task after the old one has stopped. */

import { SkeinError } from '../../../base/errors.js'
import { driverOf } from '../../../model/nodes/driver-abilities.js'
import { engineDriverOf } from '../../../model/nodes/driver-status.js'
import { whyUnenforced } from '../../../model/nodes/limit-controllers.js'
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Remark } from '../../../protocol/contract/waiting.js'
import { hostsFor, type SurveyedHost } from './context.js'

/**
 * Returns a plan's warnings.
 * @param written The specs that the deploy creates or updates.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION in a deploy
 */
export function admitLimits(
  written: readonly ServiceSpec[],
  hosts: readonly SurveyedHost[],
  { isPlan }: { readonly isPlan?: boolean },
): readonly Remark[] {
  if (!hosts.some(({ unenforced }) => unenforced?.length)) return []
  const texts = written.flatMap((spec) => {
    const own = hostsFor(spec, { hosts })
    const { task, mode } = resolveServiceSpec(spec).resolved
    if (mode.replicas === 0 && spec.autoscale === undefined) return []
    // The survey describes a node's container engine, and not its other drivers.
    const reasons = own.map((host) => whyUnenforced(task.limit, engineDriverOf(host) === driverOf(task) ? host.unenforced : []))
    if (own.length === 0 || reasons.includes(undefined)) return []
    return `${spec.name} cannot start on ${own.map(({ name }) => name).join(', ')}: ${reasons[0]}`
  })
  if (isPlan || texts.length === 0) return texts.map((text) => ({ type: 'warning', about: 'placement', text }))
  throw new SkeinError('ERR_SKEIN_PRECONDITION', `${texts.join('; ')}; nothing was changed`, {
    what: 'limit',
    reason: 'unsupported',
  })
}
