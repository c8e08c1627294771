/** Tests that a bootstrap token creates a cluster only during its first day. `Calendar` moves the peers' wall clocks. */
import { randomBytes } from 'node:crypto'
import t, { type Test } from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import { makeFoundingToken, type PeerOptions } from '../../../lib/index.js'
import { createPeerOver } from '../../../lib/peer/peer.js'
import { expiryOf, parseToken } from '../../../lib/protocol/security/index.js'
import { Calendar, dayMs } from '../calendar.js'
import { freePorts, freshDir, newToken, pass, startPeer } from '../support.js'

const expired = { message: /bootstrap token expired at \d{4}-.*skein token new$/ }

async function app(t: Test, token = newToken()) {
  const calendar = new Calendar()
  const addresses = (await freePorts(4)).map((port) => `127.0.0.1:${port}`)
  const shared = { join: `skein://${token}@${addresses.join()}`, expect: 3, logger: silentLogger, drivers: [] }
  const start = async (at: number, options: PeerOptions = {}) => {
    const peer = await createPeerOver(calendar.network(), { ...shared, listen: addresses[at], ...options })
    t.teardown(() => peer.stop())
    return peer
  }
  return { calendar, start }
}

t.test('a new token expires after a day, and one from a given seed never does', async (t) => {
  const expiryOfToken = (token: string) => expiryOf(parseToken(token).seed as Uint8Array)
  const beforeMs = Date.now()
  const expiryMs = expiryOfToken(makeFoundingToken())
  t.ok(expiryMs >= beforeMs + dayMs && expiryMs <= Date.now() + dayMs + 1_000)
  t.equal(expiryOfToken(makeFoundingToken(randomBytes(32))), Number.POSITIVE_INFINITY)
})

t.test('an expired token still joins and restarts', async (t) => {
  const { calendar, start } = await app(t)
  const dirs = [freshDir(t), freshDir(t), freshDir(t)]
  const startAll = () => Promise.all(dirs.map((dir, at) => start(at, { dir })))
  calendar.aheadMs = dayMs - 60_000
  const first = await startAll()
  await first[0]?.kv.put('key', 'kept')
  await Promise.all(first.map((peer) => peer.stop()))
  calendar.aheadMs = 2 * dayMs
  await startAll()
  t.equal(await (await start(3)).kv.getText('key'), 'kept')
})

for (const expect of [1, 3])
  t.test(`with expect: ${expect}, an expired token that finds no cluster names the command for a new one`, async (t) => {
    const { calendar, start } = await app(t)
    calendar.aheadMs = dayMs + 1_000
    await Promise.all([0, 1, 2].map((at) => t.rejects(start(at, { expect }), expired)))
  })

t.test('processes that still wait when their token expires create no cluster', async (t) => {
  const { calendar, start } = await app(t)
  const waiting = [0, 1].map((at) => t.rejects(start(at), expired))
  await pass(10_000)
  calendar.aheadMs = dayMs
  await Promise.all([...waiting, t.rejects(start(2), expired)])
})

t.test('a token without expiry creates a cluster after a year', async (t) => {
  const { calendar, start } = await app(t, makeFoundingToken(randomBytes(32)))
  calendar.aheadMs = 365 * dayMs
  t.equal((await start(0, { expect: 1 })).leading, true)
})

t.test('an invitation never creates a cluster, and names listen if its addresses are on loopback', async (t) => {
  const first = await startPeer(t, {})
  const join = await first.invite('manager')
  await first.stop()
  await t.rejects(startPeer(t, { join, expect: 1 }), { code: 'ERR_SKEIN_UNREACHABLE', message: /set listen there/ })
})
