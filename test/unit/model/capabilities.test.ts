import t from 'tap'
import { firstReleaseOf, releaseLevel, releaseVersion } from '../../../lib/base/version.js'
import { capabilities, levelFor, supports } from '../../../lib/model/capabilities.js'
import { nodeLacks, nodeSupports } from '../../../lib/model/level.js'
import type { Node } from '../../../lib/model/nodes/node.js'

t.test('the table is in order of level, and this release supports all of it', async (t) => {
  const levels = Object.values(capabilities).map(({ level }) => level)
  t.strictSame(
    levels,
    levels.toSorted((a, b) => a - b),
  )
  t.ok(levels.every((level) => Number.isInteger(level) && level > 1 && level <= releaseLevel))
  t.equal(firstReleaseOf(releaseLevel), releaseVersion)
})

t.test('each description is distinct, and fits in a list in a table cell', async (t) => {
  const descriptions = Object.values(capabilities).map(({ description }) => description)
  t.equal(new Set(descriptions).size, descriptions.length)
  for (const description of descriptions) t.match(description, /^[^;|\n]*[^;|\n.]$/)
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
  t.notOk(supports({}, 'serviceRestarts'), 'a cluster whose level has never risen')
  t.notOk(supports(undefined, 'serviceRestarts'), 'no cluster yet')
})

t.test('a node that has not registered neither supports nor lacks a capability', async (t) => {
  const ask = (description?: object) => {
    const node = { description } as Node
    return [nodeSupports(node, 'rollouts'), nodeLacks(node, 'rollouts')]
  }
  t.strictSame(ask(), [false, false])
  t.strictSame(ask({}), [false, true], 'release 0.1.0 reports no software')
  t.strictSame(ask({ software: { version: '0.2.0', level: 2 } }), [false, true])
  t.strictSame(ask({ software: { version: '0.3.0', level: 3 } }), [true, false])
})
