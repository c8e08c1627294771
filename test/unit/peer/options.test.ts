/** Tests the defaults and the validation of the options of `createPeer`. */
import { existsSync } from 'node:fs'
import { inspect } from 'node:util'
import t from 'tap'
import { seededRandom } from '../../../lib/base/random.js'
import { createPeer } from '../../../lib/index.js'
import { checkNodeName } from '../../../lib/model/nodes/check-node.js'
import { type PeerOptions, resolveJoinOption, resolvePeerOptions } from '../../../lib/peer/options.js'
import { inlineDriver } from '../../../lib/runtime/drivers/index.js'

const resolve = (options: unknown) => resolvePeerOptions(options as PeerOptions, 'my host', seededRandom(1))

t.test('empty options give the defaults, and a node name derived from the host name', async (t) => {
  const { name, drivers, ...rest } = resolve({})
  t.match(name, /^my-host-[0-9a-z]{4}$/)
  t.same(
    drivers.map((driver) => driver.name),
    ['process', 'inline'],
  )
  t.match(rest, { tickMs: 50, electionTicks: 20, availability: 'active', labels: {}, dir: undefined, join: undefined })
})

t.test('one timing option alone scales an election timeout of one second', async (t) => {
  t.match(resolve({ timing: { tickMs: 300 } }), { tickMs: 300, electionTicks: 10 })
  t.match(resolve({ timing: { electionTicks: 30 } }), { tickMs: 100, electionTicks: 30 })
})

/** Columns: a description, the option that the error must name, and the options passed. */
const rejected: readonly [string, string, unknown][] = [
  ['an unknown option', 'nmae', { nmae: 'x' }],
  ['an empty directory', 'dir', { dir: '' }],
  ['a join that is neither text nor function', 'join', { join: 7 }],
  ['an empty passphrase', 'passphrase', { passphrase: '' }],
  ['a listen address without a port', 'listen', { listen: 'localhost' }],
  ['an IPv6 address without brackets', 'advertise', { advertise: '::1:80' }],
  ['a name with a blank', 'name', { name: 'a b' }],
  ['a name that ends in a hyphen', 'name', { name: 'node-' }],
  ['a label with an invalid key', 'labels', { labels: { '@team': 'x' } }],
  ['a label value that is not a string', 'labels.a', { labels: { a: 1 } }],
  ['an unknown availability', 'availability', { availability: 'busy' }],
  ['an object that is not a driver', 'drivers.0', { drivers: [{}] }],
  ['two drivers of one name', 'drivers', { drivers: [inlineDriver({ functions: {} }), inlineDriver({ functions: {} })] }],
  ['a logger without warn', 'logger', { logger: { debug() {}, info() {}, error() {} } }],
  ['a tick too short', 'timing.tickMs', { timing: { tickMs: 9 } }],
  ['a tick that is no integer', 'timing.tickMs', { timing: { tickMs: 20.5 } }],
  ['a manager count of zero', 'managers', { managers: 0 }],
  ['too few election ticks', 'timing.electionTicks', { timing: { electionTicks: 2 } }],
]
for (const [what, option, options] of rejected) {
  t.test(`${what} is refused as ${option}`, async (t) => {
    t.throws(() => resolve(options), { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option } })
  })
}

t.test('the errors for a missing or unawaited join string name that mistake', async (t) => {
  t.throws(() => resolve({ join: Promise.resolve('skein://secret@a:1') }), { message: /^join: .*got a promise; await it first$/ })
  t.throws(() => resolve({ join: undefined, expect: 3 }), { message: /join is undefined.*environment variable/ })
})

t.test('errors omit values that may be secrets', (t) => {
  for (const options of [{ passphrase: 20240131 }, { join: 20240131 }]) {
    try {
      resolve(options)
      t.fail('it is refused')
    } catch (error) {
      t.notMatch(inspect(error), '20240131')
      t.match(error, { message: /expected a .* or a function that gives one/ })
    }
  }
  t.end()
})

t.test('any host name yields a valid node name', async (t) => {
  for (const hostname of ['', '-', '_x', 'ж', '.a.b', `${'a-'.repeat(40)}`]) {
    const { name } = resolvePeerOptions({}, hostname, seededRandom(1))
    t.equal(checkNodeName(name), name)
  }
})

t.test('a passphrase function that returns nothing is refused, so that keys are not left unencrypted', async (t) => {
  const dir = t.testdir()
  for (const input of [undefined, '', 20240131]) {
    const passphrase = async () => input as string
    const rejection = await createPeer({ dir, passphrase }).then(
      async (peer) => await peer.stop(),
      (error: unknown) => error,
    )
    t.match(rejection, { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option: 'passphrase' } })
  }
  t.notOk(existsSync(`${dir}/keys.json`))
})

t.test(
  'a join function that returns nothing is refused instead of bootstrapping a cluster, unless the peer is restarting',
  async (t) => {
    const { signal } = new AbortController()
    const empty = (async () => undefined) as unknown as () => Promise<string>
    await t.rejects(resolveJoinOption(empty, false, signal), { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option: 'join' } })
    t.equal(await resolveJoinOption(empty, true, signal), undefined)
    t.equal(await resolveJoinOption(async () => 'skein://x', false, signal), 'skein://x')
    t.equal(await resolveJoinOption(undefined, false, signal), undefined)
  },
)
