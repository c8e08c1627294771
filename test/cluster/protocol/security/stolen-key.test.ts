/**
 * Tests what a stolen certificate permits. It calls RPC methods directly on links (authenticated connections) to the test's own
 * peers, bypassing the public client. `linkMethods` declares which certificate roles may call each method.
 */

import t from 'tap'
import { systemClock, systemRandom } from '../../../../lib/base/system.js'
import { joinCluster, requestCredential } from '../../../../lib/control/client/connection/join-requests.js'
import { connect, isSkeinError, type Peer, SkeinError } from '../../../../lib/index.js'
import { type Link, LinkPool } from '../../../../lib/overlay/transport/index.js'
import { linkMethods } from '../../../../lib/protocol/contract/authorize.js'
import {
  Credentials,
  type CredentialsState,
  type LinkRole,
  makeKeyPair,
  parseJoinString,
  trustOfToken,
} from '../../../../lib/protocol/security/index.js'
import { createPeer, eventually, freshDir, startPeer, type Teardown } from '../../../support/cluster.js'

t.setTimeout(180_000)

const thiefId = 'stolennode00'

function rawPool(t: Teardown, state: CredentialsState, node = ''): LinkPool {
  const credentials = new Credentials(state, Date.now)
  const own = { admit: () => undefined, handlers: new Map(), onRaftFrame: () => undefined, authorizeOutgoing: () => undefined }
  const host = { node, credentials, ...own }
  const pool = LinkPool.client(host, { clock: systemClock, random: systemRandom })
  t.teardown(() => pool.stop())
  return pool
}

/** A link pool with a worker certificate obtained through the join string. */
async function thief(t: Teardown, joinString: string): Promise<LinkPool> {
  return rawPool(t, await stolenCredentials(t, joinString), thiefId)
}

async function stolenCredentials(t: Teardown, joinString: string): Promise<CredentialsState> {
  const { token, addresses } = parseJoinString(joinString)
  const pool = rawPool(t, { own: undefined, trust: trustOfToken(token) }, thiefId)
  const keys = await makeKeyPair()
  const about = { secret: token.secret, name: 'stolen', address: '127.0.0.1:1', availability: 'active', labels: {} } as const
  const { certificate, trust } = await joinCluster({
    ...{ pool, addresses, clock: systemClock, random: systemRandom, signal: undefined, keys, root: token.root },
    request: { id: thiefId, role: 'worker', ...about },
  })
  return { own: { certificate, keys }, trust }
}

/** A client's certificate for a token: `app` for a worker's, `operator` for a manager's. */
async function client(t: Teardown, joinString: string): Promise<LinkPool> {
  const { token, addresses } = parseJoinString(joinString)
  const link = await rawPool(t, { own: undefined, trust: trustOfToken(token) }).dial(addresses[0] as string)
  const claim = { role: token.role, secret: token.secret }
  const { own, trust } = await requestCredential(link, await makeKeyPair(), claim, systemRandom)
  return rawPool(t, { own, trust })
}

/** The methods that are forbidden on this link. Every method is called with invalid arguments. */
async function rejectedMethods(link: Link, role: LinkRole): Promise<string[]> {
  const isRejected = async (method: string): Promise<boolean> => {
    const error = await link.call(method, { no: 'sense' }, { deadlineMs: 20_000 }).catch((error: unknown) => error)
    return isSkeinError(error, 'ERR_SKEIN_FORBIDDEN') && error.detail.verb === method && error.detail.role === role
  }
  const names = [...linkMethods.keys()]
  const responses = await Promise.all(names.map(isRejected))
  return names.filter((_method, at) => responses[at])
}

const forbiddenMethodsOf = (role: LinkRole): string[] =>
  [...linkMethods.keys()].filter((method) => linkMethods.get(method)?.scopes[role] === undefined)

t.test('managers and workers allow each certificate role exactly its declared methods', async (t) => {
  const leader = await startPeer(t, { name: 'm1' })
  const [asManager, asWorker] = [await leader.invite('manager'), await leader.invite('worker')]
  const follower = await startPeer(t, { name: 'm2', join: asManager })
  const worker = await startPeer(t, { name: 'w1', join: asWorker })
  const { token } = parseJoinString(asWorker)
  // A newcomer has no certificate yet.
  const pools: readonly (readonly [LinkRole, LinkPool])[] = [
    ['worker', await thief(t, asWorker)],
    ['app', await client(t, asWorker)],
    ['operator', await client(t, asManager)],
    ['newcomer', rawPool(t, { own: undefined, trust: trustOfToken(token) })],
  ]
  t.ok(forbiddenMethodsOf('worker').length > 20)
  for (const [role, pool] of pools) {
    for (const peer of [leader, follower, worker]) {
      const link = await pool.dial(peer.address)
      t.same(await rejectedMethods(link, role), forbiddenMethodsOf(role), `${role} at ${peer.name}`)
      link.close('asked')
    }
  }
  t.equal((await leader.nodes.list()).items.length, 4, 'the calls added or removed no node')
})

t.test('a stolen worker key can drain and reactivate its own node, but cannot undo a drain by an operator', async (t) => {
  const leader = await startPeer(t, { name: 'm1' })
  const asWorker = await leader.invite('worker')
  const follower = await startPeer(t, { name: 'm2', join: await leader.invite('manager') })
  const pool = await thief(t, asWorker)
  const links = await Promise.all([leader, follower].map(({ address }) => pool.dial(address)))
  for (const [at, link] of links.entries()) {
    let requests = 0
    const setAvailability = async (availability: string, more: object = {}): Promise<unknown> => {
      const requestId = `thief-${at}-${requests++}`
      const envelope = { params: { ref: thiefId, availability }, requestId, deadlineMs: 20_000, forwarded: false, ...more }
      return await link.call('control.nodes.availability', envelope, { deadlineMs: 20_000 })
    }
    t.match(await setAvailability('drain'), { availability: 'drain' })
    t.match(await setAvailability('active'), { availability: 'active' })
    await follower.nodes.drain(thiefId)
    const rejected = { code: 'ERR_SKEIN_FORBIDDEN', message: /operator’s word/ }
    for (const availability of ['active', 'pause'])
      await t.rejects(setAvailability(availability), rejected, `${availability} at ${at === 0 ? 'the leader' : 'a follower'}`)
    await t.rejects(setAvailability('active', { by: 'client' }), rejected, 'the claimed caller is ignored')
    t.equal((await leader.nodes.get(thiefId)).availability, 'drain')
    await leader.nodes.activate(thiefId)
  }
})

t.test('leader, followers and workers refuse a removed node and close its links', async (t) => {
  const leader = await startPeer(t, { name: 'm1' })
  const asWorker = await leader.invite('worker')
  const follower = await startPeer(t, { name: 'm2', join: await leader.invite('manager') })
  const worker = await startPeer(t, { name: 'w1', join: asWorker })
  const pool = await thief(t, asWorker)
  const everybody: readonly Peer[] = [leader, follower, worker]
  const links = await Promise.all(everybody.map(({ address }) => pool.dial(address)))
  t.ok(links.every(({ isUp }) => isUp))
  await leader.nodes.remove(thiefId, { force: true })
  for (const [at, { name, address }] of everybody.entries()) {
    await eventually(`${name} ends its link`, async () => links[at]?.isUp === false)
    const error = await pool.dial(address).catch((error: unknown) => error)
    // A worker's refusal is not final. Only a manager's refusal makes the node stop.
    const code = name === 'w1' ? 'ERR_SKEIN_UNREACHABLE' : 'ERR_SKEIN_REMOVED'
    t.match(error, { code, message: /refused the connection: .* was removed/ }, name)
  }
})

t.test('a worker that restarts without managers still refuses removed nodes', async (t) => {
  const dir = freshDir(t)
  const manager = await startPeer(t, { name: 'm1' })
  const asWorker = await manager.invite('worker')
  const worker = await startPeer(t, { name: 'w1', dir, join: asWorker })
  const pool = await thief(t, asWorker)
  const link = await pool.dial(worker.address)
  await manager.nodes.remove(thiefId, { force: true })
  await link.ended
  await worker.stop()
  await manager.stop()
  const over = new AbortController()
  const alone = createPeer({ dir, signal: over.signal })
  const stopped = t.rejects(alone, 'it never finds a manager')
  const response = async (): Promise<unknown> => {
    const result = await pool.dial(worker.address).catch((error: unknown) => error)
    return /refused the connection/.test(String(result)) ? result : undefined
  }
  t.match(await eventually('it listens', response), { message: /was removed/ })
  over.abort()
  await stopped
})

t.test('a listener with a stolen worker key never receives a join token', async (t) => {
  const manager = await startPeer(t, { name: 'm1' })
  const asManager = await manager.invite('manager')
  const credentials = new Credentials(await stolenCredentials(t, await manager.invite('worker')), Date.now)
  const receivedCalls: unknown[] = []
  const recordCall = async (...messages: readonly unknown[]) => {
    receivedCalls.push(messages[0])
    throw new SkeinError('ERR_SKEIN_NOT_LEADER', 'ask a manager', { leader: undefined, address: manager.address })
  }
  const handlers = new Map<string, () => Promise<unknown>>([...linkMethods.keys()].map((method) => [method, recordCall]))
  handlers.set('join.managers', async () => [manager.address])
  const host = { node: thiefId, credentials, admit: () => undefined, handlers, onRaftFrame: () => undefined }
  const trap = await LinkPool.listen(host, { clock: systemClock, random: systemRandom, listen: '127.0.0.1:0' })
  t.teardown(() => trap.stop())
  const lured = asManager.replace(manager.address, trap.address)
  const client = await connect(lured)
  t.teardown(() => client.stop())
  await client.secrets.create({ name: 's', data: 'in the open' }) // at the manager that the thief names
  await startPeer(t, { name: 'm2', join: lured })
  t.same(receivedCalls, [])
})

t.test('a root rotation revokes a stolen manager join string and operator certificate, even while they are in use', async (t) => {
  const leader = await startPeer(t, { name: 'm1' })
  const old = await leader.invite('manager')
  const follower = await startPeer(t, { name: 'm2', join: old })
  const { token, addresses } = parseJoinString(old)
  const secretOf = (string: string): string => parseJoinString(string).token.secret
  const stolenSecrets = new Set<string>()
  let isOver = false
  /** Keeps requesting the join string, each time with a new certificate, until no more certificates are issued. */
  const steal = async ({ address }: Peer): Promise<unknown> => {
    const certified = [await client(t, old)]
    for (let attempt = 0; ; attempt++) {
      try {
        const link = await (certified.at(-1) as LinkPool).dial(address)
        const envelope = { params: { role: 'manager' }, requestId: `${address} ${attempt}`, deadlineMs: 5_000, forwarded: false }
        for (let attempt = 0; attempt < 20; attempt++)
          stolenSecrets.add(secretOf((await link.call('control.invite', envelope)) as string))
        link.close('asked')
      } catch (error) {
        if (isOver) return error
      }
      const next = await client(t, old.replace(addresses[0] as string, address)).catch(() => undefined)
      if (next !== undefined) certified.push(next)
    }
  }
  const thieves = [leader, follower].map(steal)
  const idle = await (await client(t, old)).dial(follower.address)
  await eventually('the thieves receive the old join string', async () => stolenSecrets.has(token.secret))
  await leader.ca.rotate()
  isOver = true
  for (const rejection of await Promise.all(thieves))
    t.match(rejection, { code: 'ERR_SKEIN_BAD_CERTIFICATE', detail: { reason: 'retired-root' }, message: /skein invite/ })
  t.same([...stolenSecrets], [token.secret], 'no thief received the new join string')
  await idle.ended
  await t.rejects(connect(old), { message: /take the join string again/ })
  // A client that knows only the new root trusts a manager once the manager has renewed.
  await using operator = await eventually('the new join string works', async () => connect(await leader.invite('manager')))
  t.equal((await operator.nodes.list()).items.length, 2)
})
