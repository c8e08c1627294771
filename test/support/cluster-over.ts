import type { Clock } from '../../lib/base/clock.js'
import { type Logger, silentLogger } from '../../lib/base/logger.js'
import { systemRandom } from '../../lib/base/system.js'
import { callerIn } from '../../lib/control/client/namespaces.js'
import { apiOver } from '../../lib/peer/client/namespace-apis.js'
import type { Replication } from '../../lib/protocol/contract/apps/machines.js'
import type { Cluster } from '../../lib/protocol/contract/cluster.js'
import type { ControlCaller } from '../../lib/protocol/contract/control.js'

/**
 * Builds the public `Cluster` API directly on an RPC caller, without a real client's call queue and batching of puts. `caller`
 * delivers each API call to a manager, so a test can supply a fake one.
 */
export function clusterOver(caller: ControlCaller, clock: Clock, logger?: Pick<Logger, 'warn'>): Cluster & Replication {
  const deps = { caller, clock, random: systemRandom, logger: { ...silentLogger, ...logger }, self: () => ({ node: 'client' }) }
  // The callback implements `cluster.namespace(name)`: the same API, with every call made in that namespace.
  return apiOver(deps, (name) => clusterOver(callerIn(name, caller), clock, logger)).api
}
