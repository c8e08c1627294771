import t from 'tap'
import { firstReleaseOf, minimumLevel, releaseLevel } from '../../../../lib/base/version.js'
import type { ServerInfo } from '../../../../lib/frontends/servers/inspect.js'
import { rejectOldManagers, whyTooOld } from '../../../../lib/frontends/servers/old-cluster.js'
import type { Node } from '../../../../lib/protocol/contract/nodes.js'

const [old, last] = [firstReleaseOf(minimumLevel - 1), firstReleaseOf(minimumLevel)]
const node = (name: string, level: number) =>
  ({
    name,
    role: name === 'm1' ? 'manager' : 'worker',
    description: { software: { version: firstReleaseOf(level), level } },
  }) as Node
const [manager, upgraded, forgotten] = [node('m1', minimumLevel), node('m1', releaseLevel), node('w1', minimumLevel - 1)]

t.test('a cluster is too old if an upgrade would cut a node off, or pass over a hold', async (t) => {
  for (const [what, level, nodes, expected] of [
    ['the last release', minimumLevel, [manager], undefined],
    ['a node that has never registered', minimumLevel, [manager, { name: 'w1' } as Node], undefined],
    ['a forgotten worker', minimumLevel, [manager, forgotten], `w1 runs skein ${old}`],
    ['a held level', minimumLevel - 1, [manager], `the cluster is at feature level ${minimumLevel - 1}`],
    ['a worker that is already refused', releaseLevel, [upgraded, forgotten], undefined],
    ['the same under a hold', minimumLevel, [upgraded, forgotten], undefined],
  ] as const)
    t.equal(whyTooOld(level, nodes), expected, what)
})

t.test('an old manager is refused with the steps, however it was installed', async (t) => {
  const check = (info: object) => () =>
    rejectOldManagers([{ info: { target: 'h1', identity: { role: 'manager' }, ...info } as ServerInfo }])
  const message = new RegExp(`^h1: it runs skein ${old}, .*1\\. Install skein ${last} .*nothing was changed$`, 's')
  t.throws(check({ current: `${old}-abc-node-24` }), { message, detail: { reason: 'too-old' } })
  t.throws(check({ unit: { manual: { version: old } } }), { message })
  t.doesNotThrow(check({ current: `${last}-abc-node-24` }))
  t.doesNotThrow(check({ current: `${old}-abc-node-24`, identity: { role: 'worker' } }))
  t.doesNotThrow(check({}))
})
