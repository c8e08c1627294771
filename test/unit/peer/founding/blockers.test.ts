/**
 * Tests `FoundingBlockers`, which explains why a cluster has not been bootstrapped yet. A founder is one of the initial managers.
 * The constructor takes its id and `expect`, the number of founders that it waits for.
 *
 * `otherNumber(address, expect, nowMs)` records a peer with a different `expect`, and `onResponse(address, id)` who responded at
 * an address. `hopeless(present, nowMs)` returns an error once this founder should give up.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { FoundingBlockers } from '../../../../lib/peer/founding/blockers.js'

const attendee = (name: string) => ({ id: name, name, address: `${name}:1` })
const [me, ally] = [attendee('me'), attendee('ally')]

t.test('a founder whose expect differs from all others gives up after five seconds', async (t) => {
  const blockers = new FoundingBlockers('me', 3)
  for (let nowMs = 0; nowMs < 5_000; nowMs += 500) {
    blockers.otherNumber('b:1', nowMs === 0 ? 5 : undefined, nowMs)
    t.equal(blockers.hopeless([me], nowMs), undefined)
  }
  t.match(blockers.hopeless([me], 5_000), {
    code: 'ERR_SKEIN_INVALID_OPTION',
    detail: { option: 'expect', got: 3 },
    message: 'expect: this peer bootstraps a cluster of 3, b:1 of 5; give all initial managers the same number',
  })
})

t.test('a founder in the majority does not give up, and a brief tie is forgotten', async (t) => {
  const blockers = new FoundingBlockers('me', 3)
  for (let nowMs = 0; nowMs <= 4_000; nowMs += 500) {
    blockers.otherNumber('b:1', 5, nowMs)
    blockers.hopeless([me], nowMs)
  }
  for (let nowMs = 4_500; nowMs <= 20_000; nowMs += 500) {
    blockers.otherNumber('b:1', 5, nowMs)
    t.equal(blockers.hopeless([me, ally], nowMs), undefined, `at ${nowMs}`)
  }
  blockers.otherNumber('c:1', 5, 20_500)
  t.equal(blockers.hopeless([me, ally], 20_500), undefined, 'the timeout restarts')
})

t.test('a peer with a different expect stops counting once it is corrected or gone', async (t) => {
  const blockers = new FoundingBlockers('me', 3)
  blockers.otherNumber('b:1', 5, 0)
  blockers.hopeless([me], 0)
  blockers.onResponse('b:1')
  t.equal(blockers.hopeless([me], 6_000), undefined)
  blockers.otherNumber('c:1', 5, 6_000)
  blockers.hopeless([me], 6_000)
  t.equal(blockers.hopeless([me], 12_000), undefined)
})

t.test('one bounded line lists present and missing founders, with reasons', async (t) => {
  const blockers = new FoundingBlockers('me', 3)
  t.equal(blockers.describe([me]), '1 of 3 here: me (this peer); the others have not responded')
  blockers.onFailure('ally:1', 'connection refused')
  blockers.onFailure('c:1', new SkeinError('ERR_SKEIN_UNREACHABLE', 'c:1: no answer', { address: 'c:1' }))
  blockers.unresolved([{ said: 'nowhere:1', why: 'ENOTFOUND' }])
  t.equal(blockers.describe([me, ally]), '2 of 3 here: me (this peer), ally; missing: nowhere:1: ENOTFOUND; c:1: no answer')
  blockers.unresolved([])
  blockers.onResponse('c:1')
  t.equal(blockers.describe([me, ally, attendee('c')]), '3 of 3 here: me (this peer), ally, c')
  for (let at = 0; at < 20; at++) blockers.onFailure(`d:${at + 1}`, 'no answer')
  t.match(blockers.describe([me]), /; and 13 more$/)
})

t.test('a lone founder whose address is not among the listed addresses is advised to set listen', async (t) => {
  const blockers = new FoundingBlockers('me', 3)
  blockers.onFailure('a:1', 'connection refused')
  // The addresses in the join string, and this peer's own address.
  blockers.named(['a:1'], 'a:5')
  t.match(blockers.describe([me]), /This peer is at a:5; .* set listen$/)
  t.notMatch(blockers.describe([me, ally]), /listen/)
  blockers.named(['a:1', 'a:5'], 'a:5')
  t.notMatch(blockers.describe([me]), /listen/)
})

t.test('a founder names the peers that respond, but not at the address that they advertise', async (t) => {
  const blockers = new FoundingBlockers('me', 2)
  blockers.onResponse('proxy:1', 'ally')
  t.equal(blockers.describe([me, ally]), '2 of 2 here: me (this peer), ally')
  t.match(
    blockers.describe([me, { ...ally, address: me.address }]),
    /here: .*; but ally advertises me:1, the same address as this peer\. Set advertise .*--routed/,
  )
  blockers.onFailure(ally.address, new Error('refused'))
  t.match(blockers.wrongAddresses([me, ally]), 'ally advertises ally:1, which this peer cannot reach')
  blockers.onResponse(ally.address, 'third')
  t.match(blockers.wrongAddresses([me, ally]), 'ally advertises ally:1, where another peer responds')
  blockers.onResponse(ally.address, 'ally')
  t.equal(blockers.wrongAddresses([me, ally]), undefined)
})

t.test('a peer that has stopped or was replaced is not reported as advertising a wrong address', async (t) => {
  const blockers = new FoundingBlockers('me', 3)
  blockers.onResponse(ally.address, 'ally')
  blockers.onFailure(ally.address, new Error('refused'))
  t.equal(blockers.wrongAddresses([me, ally]), undefined)
  blockers.onResponse(ally.address, 'heir')
  t.equal(blockers.wrongAddresses([me, ally, { ...attendee('heir'), address: ally.address }]), undefined)
})
