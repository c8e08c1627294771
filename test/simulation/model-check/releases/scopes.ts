/** The variants of the stack ("scopes") that the release search explores, with the release that it begins and what disturbs that. */
import { serviceCommands } from './disturbances.js'
import type { Moment } from './play.js'
import type { Variant } from './shop.js'

export interface Scope extends Variant {
  /** The deploy that begins each history. It does not count towards the depth. */
  readonly first: string
  readonly actions: readonly string[]
  /** When the first disturbance comes. The others follow it at once, or wait for `settled` if it did. */
  readonly moments: readonly Moment[]
  /** It has so many disturbances that it is searched one level less deep than the others. */
  readonly isWide?: true
}

const ofReleases = ['deploy', 'deploy mail', 'rollback', 'ctrl-c', 'timeout', 'fail migration', 'retry migration', 'elect']

export const scopes: Readonly<Record<string, Scope>> = {
  everything: {
    first: 'deploy',
    actions: [...ofReleases, ...serviceCommands],
    moments: ['now', 'migrated', 'starting'],
    isWide: true,
  },
  releases: { first: 'deploy', actions: ofReleases, moments: ['now'] },
  commands: {
    first: 'deploy',
    actions: ['ctrl-c', 'route web', 'update web', 'restart migrate', 'restart mail', 'stop web'],
    moments: ['now'],
  },
  late: { first: 'deploy', actions: ['ctrl-c', 'timeout', 'deploy mail', 'rollback', 'restart web'], moments: ['starting'] },
  detached: { first: 'deploy detached', actions: ['deploy detached', 'rollback', 'fail migration'], moments: ['now'] },
  hanging: { first: 'deploy hangs', actions: ['deploy prune', 'rollback', 'stop web'], moments: ['now'] },
  endless: { migration: 'endless', first: 'deploy', actions: ['retry migration', 'ctrl-c'], moments: ['now'] },
  'pre-deploy': { migration: 'pre-deploy', first: 'deploy', actions: ['deploy', 'rollback', 'stop web'], moments: ['now'] },
  seed: { hasSeed: true, first: 'deploy prune', actions: ['rollback', 'deploy prune'], moments: ['settled'] },
}
