/** What `doctor` finds. */
import type { HostProblem } from '../drivers/engine-store.js'

export type Check = 'quorum' | 'nodes' | 'releases' | 'certificates' | 'clocks' | 'log' | 'datagrams' | 'disks'

export interface Finding {
  readonly check: Check | HostProblem['check'] | 'services'
  /** `watch`: the peer may be stopped, but the finding needs attention. `stop`: do not stop the peer yet. */
  readonly state: 'fine' | 'watch' | 'stop'
  readonly text: string
  /** What to do; absent where all is fine. */
  readonly remedy?: string
}
