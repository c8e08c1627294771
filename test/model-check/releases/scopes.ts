/** The variants of the stack ("scopes") that the release search explores, with the release that it begins and what disturbs that. */
import type { Moment } from './play.js'
import type { Variant } from './shop.js'

export interface Scope extends Variant {
  /** The deploy that begins each history. It does not count towards the depth. */
  readonly first: string
  readonly actions: readonly string[]
  readonly moments: readonly Moment[]
}

const ofServices = ['update', 'restart', 'stop'].flatMap((action) =>
  ['migrate', 'api', 'web', 'admin', 'old', 'mail'].map((key) => `${action} ${key}`),
)
const all = ['deploy', 'deploy mail', 'rollback', 'ctrl-c', 'timeout', 'fail migration', 'retry migration', 'elect', 'route web', ...ofServices]

export const scopes: Readonly<Record<string, Scope>> = {
  migrating: { first: 'deploy', actions: all, moments: ['now'] },
}
