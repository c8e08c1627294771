/**
 * Tests `planPeer`, which derives a starting peer's identity and keys from its data directory. Once the peer has a Raft log, it
 * must discard the data that it kept for bootstrapping the cluster (`founding` and `meeting`), even if a crash left that in the
 * key file.
 */
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import type { StoredIdentity } from '../../../../lib/peer/directory/state-dir.js'
import { planPeer, type StartupPlanDeps } from '../../../../lib/peer/joining/startup-plan.js'
import type { StoredKeys } from '../../../../lib/protocol/security/index.js'

const deps = { dir: '/d', name: 'm', isNamed: true, joinString: undefined, nowMs: Date.now(), random: seededRandom(1) }

t.test('bootstrap data is used only until the first records are written, even if it is still on disk', async (t) => {
  // An empty directory without a join string gives a plan to bootstrap a new cluster.
  const founder = await planPeer({ ...deps, stored: undefined, keys: undefined })
  const keys: StoredKeys = { ...founder.keys, meeting: new Uint8Array(9) }
  // Returns the keys for a restart of that peer, with these changes to its stored identity.
  const planned = async (more: Partial<StoredIdentity>): Promise<StoredKeys> => {
    const stored = { ...founder.identity, epoch: 1, ...more } as StoredIdentity
    return (await planPeer({ ...deps, stored, keys } satisfies StartupPlanDeps)).keys
  }
  t.equal(await planned({}), keys, 'a peer that stopped before writing its log keeps the bootstrap data')
  const { founding: _, meeting: __, ...rest } = keys
  // A crash after the identity was updated but before the keys were.
  t.match(await planned({ founding: undefined, hasLog: true }), { ...rest, founding: undefined, meeting: undefined })
  t.equal((await planned({ founding: undefined, hasLog: true })).meeting, undefined)
})
