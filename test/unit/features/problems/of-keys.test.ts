/** Tests the problem (built-in alert) that warns of an access key that is about to expire. */
import t from 'tap'
import type { ProblemContext } from '../../../../lib/control/manager/problem-context.js'
import { endOfExpiringKey, findExpiringKeys } from '../../../../lib/features/problems/of-keys.js'

const [day, wallMs] = [86_400_000, Date.UTC(2030, 0, 1)]

function problemContextOf(lifetimeDays: number, leftDays: number, idleDays: number): ProblemContext {
  const expiresAtMs = wallMs + leftDays * day
  const times = { createdAtMs: expiresAtMs - lifetimeDays * day, expiresAtMs, usedAtMs: wallMs - idleDays * day }
  const key = { id: 'k1', name: 'app', role: 'coordinator', namespace: 'shop', ...times }
  return { wallMs, view: { accessKeys: () => [key], accessKey: () => key } } as unknown as ProblemContext
}

t.test('a key is listed in its last week, if it is in use and long-lived', async (t) => {
  t.match(
    [...findExpiringKeys(problemContextOf(90, 6, 0))],
    [{ id: 'accessKey/k1', scope: 'shop', title: /key shop\/app .*6 days/, remedy: /access revoke app --namespace shop/ }],
  )
  for (const [lifetime, left, idle] of [
    [90, 8, 0],
    [90, 6, 8],
    [90, 6, Infinity],
    [1, 0.5, 0],
    [90, -1, 1],
  ] as const)
    t.same([...findExpiringKeys(problemContextOf(lifetime, left, idle))], [], `${lifetime} ${left} ${idle}`)
  t.same(endOfExpiringKey(problemContextOf(90, -1, 1), 'k1'), { is: 'closed', reason: 'the key has expired' })
})
