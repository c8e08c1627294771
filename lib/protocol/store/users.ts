/** Errors for secrets, configs and networks that are missing or still used by a service. Pure. */
import { SkeinError } from '../../base/errors.js'
import type { PayloadKind } from '../../model/data/payload.js'
import type { NamedHead } from '../../model/head.js'
import type { Service } from '../../model/spec/service.js'
import { servicesUsing } from './queries.js'
import type { StoreView } from './view.js'

type UsedKind = PayloadKind | 'network'

/** The most services that an error lists. */
const namedMax = 10

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export function rejectInUse(view: StoreView, kind: UsedKind, { id, name }: NamedHead): void {
  const users = servicesUsing(view, kind, id)
  if (users.length === 0) return
  const message = `${kind} ${name} is used by ${formatServiceNames(users)}; update or remove those services first`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, {
    what: `${kind} is used`,
    reason: 'in-use',
    name,
    holder: formatServiceNames(users),
  })
}

/** @throws {SkeinError} ERR_SKEIN_NOT_FOUND */
export function throwNotFound(kind: UsedKind, id: string): never {
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', `${kind} ${id}: there is none; see the list of ${kind}s`, { kind, ref: id })
}

function formatServiceNames(services: readonly Service[]): string {
  const more = services.length > namedMax ? ` and ${services.length - namedMax} more` : ''
  const names = services.slice(0, namedMax).map(({ spec }) => spec.name)
  return `${names.join(', ')}${more}`
}
