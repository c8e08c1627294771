/** Tests the live demo's keys `+` and `-` while the cluster has no quorum. */
import t from 'tap'
import { SkeinError } from '../../../../../lib/base/errors.js'
import { scaleOnceAvailable } from '../../../../../lib/frontends/cli/demo/scaling.js'
import type { Service } from '../../../../../lib/index.js'

t.test('scaling outlasts calls that give up, and changes the count once', async (t) => {
  const failures = [
    new SkeinError('ERR_SKEIN_NO_QUORUM', 'no quorum', { voters: 3, reachable: 1 }),
    new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', 'written, but not confirmed', { requestId: 'a' }),
  ]
  let desired = 5
  const get = async () => ({ desired }) as Service
  const scale = async (_: unknown, replicas: number) => {
    desired = replicas
    if (failures.length > 0) throw failures.shift()
    return await get()
  }
  t.strictSame([await scaleOnceAvailable({ get, scale }, 'web', 1, new AbortController().signal), desired], [6, 6])
  failures.push(new SkeinError('ERR_SKEIN_NO_QUORUM', 'no quorum', { voters: 3, reachable: 1 }))
  await t.rejects(scaleOnceAvailable({ get, scale }, 'web', 1, AbortSignal.abort()), 'it ends when the user quits')
})
