import t from 'tap'
import { firstReleaseOf, releaseLevel, releaseVersion } from '../../../lib/base/version.js'
import { capabilities, levelFor, supports } from '../../../lib/model/capabilities.js'

t.test('the table is in order of level, and this release supports all of it', async (t) => {
  const levels = Object.values(capabilities)
  t.strictSame(
    levels,
    levels.toSorted((a, b) => a - b),
  )
  t.ok(levels.every((level) => Number.isInteger(level) && level > 1 && level <= releaseLevel))
  t.equal(firstReleaseOf(releaseLevel), releaseVersion)
})

t.test('a capability is supported from its level on', async (t) => {
  t.equal(levelFor('rollouts'), 3)
  for (const [level, expected] of [
    [2, false],
    [3, true],
    [10, true],
  ] as const) {
    t.equal(supports(level, 'rollouts'), expected, `level ${level}`)
    t.equal(supports({ level }, 'rollouts'), expected, `a cluster at level ${level}`)
  }
  t.notOk(supports({}, 'serviceWrites'), 'a cluster whose level has never risen')
  t.notOk(supports(undefined, 'serviceWrites'), 'no cluster yet')
})
