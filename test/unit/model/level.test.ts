/**
 * Tests the cluster's feature level, the set of features that all managers support. It rises once every manager runs a release
 * that supports it, unless a "hold" label on a manager prevents that. `isPassing` marks a rejection as temporary.
 */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { firstReleaseOf, minimumLevel, releaseLevel, releaseVersion } from '../../../lib/base/version.js'
import { findLevel, holdLabel, oldManagerRejection, ownSoftware } from '../../../lib/model/level.js'
import type { Node } from '../../../lib/model/nodes/node.js'
import { levelRejection } from '../../../lib/protocol/store/level-reached.js'

const description = { hostname: 'h', os: 'linux', arch: 'x64', pid: 1, resources: { cpuNanos: 1, memoryBytes: 1 }, drivers: [] }
const manager = (name: string, more: Partial<Node> = {}): Node =>
  ({ name, role: 'manager', labels: {}, description: { ...description, software: ownSoftware }, ...more }) as Node

t.test('the release is the one that package.json names', async (t) => {
  const { version } = JSON.parse(readFileSync(new URL('../../../../package.json', import.meta.url), 'utf8')) as {
    version: string
  }
  t.equal(releaseVersion, version)
})

t.test('the level rises when all managers support it; otherwise the blocking managers are listed', async (t) => {
  // A description without `software` is that of release 0.1.0.
  const old = manager('old', { description })
  const unregistered = manager('silent', { description: undefined })
  const held = manager('held', { labels: { [holdLabel]: '1' } })
  const cases: [string, Node[], object][] = [
    ['all are new', [manager('a'), manager('b')], { type: 'rise', level: releaseLevel }],
    ['one is old', [manager('a'), old], { type: 'stay', because: [{ name: 'old', why: 'older', version: '0.1.0' }] }],
    ['an old worker is no obstacle', [manager('a'), { ...old, role: 'worker' }], { type: 'rise' }],
    ['an old worker is being promoted', [manager('a'), { ...old, role: 'worker', becoming: 'manager' }], { type: 'stay' }],
    ['one has not registered', [manager('a'), unregistered], { type: 'stay', because: [{ name: 'silent', why: 'unknown' }] }],
    ['an operator holds it', [manager('a'), held], { type: 'stay', because: [{ name: 'held', why: 'held' }] }],
    ['the label holds no number', [manager('a', { labels: { [holdLabel]: 'yes' } })], { type: 'stay' }],
  ]
  for (const [name, nodes, expected] of cases) t.match(findLevel({ level: undefined }, nodes), expected, name)
  t.match(findLevel({ level: releaseLevel }, [old]), { type: 'stay', level: releaseLevel, because: [] }, 'it never falls')
})

t.test('an operation that an old manager lacks is refused, and the error names that manager', async (t) => {
  const cluster = { level: minimumLevel } as never
  const needed = [{ what: 'a new operation', level: releaseLevel }]
  const software = { version: firstReleaseOf(minimumLevel), level: minimumLevel }
  const old = levelRejection(cluster, [manager('m2', { description: { ...description, software } })], needed)
  t.match(old, { isPassing: false, error: { code: 'ERR_SKEIN_PRECONDITION', message: `m2 (${software.version})` } })
  t.match(levelRejection(cluster, [manager('m2', { description: undefined })], needed), { isPassing: true })
  t.equal(levelRejection(cluster, [], [{ op: 'service.restart', id: 'service00001', tasks: 'all' }]), undefined)
  t.match(oldManagerRejection({ level: releaseLevel } as never, minimumLevel), {
    code: 'ERR_SKEIN_WIRE_VERSION',
    message: /start it with the release/,
  })
  t.equal(oldManagerRejection(cluster, minimumLevel), undefined)
})
