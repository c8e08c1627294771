/**
 * Tests `ManagerSelector`, which chooses the manager that receives a process's calls. `better(link)` looks for another manager if
 * the one on that link knows no leader, and returns whether the caller should switch.
 */
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { ManagerSelector } from '../../../../lib/control/client/connection/manager-selector.js'
import type { Link } from '../../../../lib/overlay/transport/index.js'

type StatusResponse = { readonly leader: string | undefined; readonly reachable?: number } | 'nothing'

/**
 * A selector over fake managers whose addresses equal their names. The first manager is the initial choice.
 * @param responses Each manager's status, or `nothing` if it does not respond.
 * @param faster The manager that a search for lower latency finds.
 */
function selectorOver(responses: Record<string, StatusResponse>, faster = '') {
  const dials: string[] = []
  const closed: string[] = []
  const linkTo = (node: string): Link => {
    let isUp = true
    const link = {
      identity: { node, role: 'manager' },
      dialledAt: node,
      get isUp() {
        return isUp
      },
      async call() {
        const response = responses[node] as StatusResponse
        if (response === 'nothing') throw new Error('no answer')
        return { node, leader: response.leader, quorum: { voters: 3, reachable: response.reachable ?? 2 } }
      },
      close() {
        isUp = false
        closed.push(node)
      },
    }
    return link as unknown as Link
  }
  const names = Object.keys(responses)
  const first = linkTo(names[0] as string)
  const shortcut = { isDueAfter: () => true, find: async () => linkTo(faster) }
  const choice = new ManagerSelector(
    {
      any: async () => first,
      others: (than) => names.filter((name) => name !== than.identity.node).map((address) => ({ address })),
      candidates: async (than) => names.filter((name) => name !== than.identity.node),
      async dial(address) {
        dials.push(address)
        return linkTo(address)
      },
    },
    shortcut as never,
  )
  const chosen = async (): Promise<string> => (await choice.link(1_000, undefined)).identity.node
  return { choice, first, responses, chosen, dials, closed }
}

t.test('a manager that knows a leader is kept, and no other manager is asked', async (t) => {
  const { choice, first, chosen, dials } = selectorOver({ m1: { leader: 'm2' }, m2: { leader: 'm2' } })
  t.equal(await choice.better(first), false)
  t.equal(await chosen(), 'm1')
  t.same(dials, [])
})

t.test('a manager that knows a leader takes the place of one that does not, for the next calls too', async (t) => {
  for (const m1 of ['nothing', { leader: undefined }, { leader: 'm1', reachable: 1 }] as const) {
    const { choice, first, chosen, dials, closed } = selectorOver({ m1, m2: 'nothing', m3: { leader: 'm3' } })
    t.same(await Promise.all([choice.better(first), choice.better(first)]), [true, true])
    t.equal(await chosen(), 'm3')
    t.same(dials, ['m2', 'm3'], 'concurrent callers share one search')
    t.same(closed, ['m2'], 'no link is left that nobody uses')
    t.equal(await choice.better(first), true, 'a caller still using the first manager learns of the switch')
  }
})

t.test('if no manager knows a leader, the choice stays and no link leaks', async (t) => {
  const { choice, first, chosen, closed } = selectorOver({ m1: { leader: undefined }, m2: 'nothing', m3: { leader: undefined } })
  t.equal(await choice.better(first), false)
  t.equal(await chosen(), 'm1')
  t.same(closed.sort(), ['m2', 'm3'])
})

t.test('a previously chosen link stays open and is reused, because streams may still run over it', async (t) => {
  const { choice, first, responses, chosen, dials, closed } = selectorOver({
    m1: { leader: undefined },
    m2: { leader: 'm2' },
    m3: 'nothing',
  })
  await choice.better(first)
  for (const [loses, gets] of [
    ['m2', 'm3'],
    ['m3', 'm2'],
  ] as const) {
    responses[loses] = 'nothing'
    responses[gets] = { leader: gets }
    t.equal(await choice.better(await choice.link(1_000, undefined)), true)
    t.equal(await chosen(), gets)
  }
  t.equal(dials.filter((address) => address === 'm2').length, 1)
  t.notOk(closed.includes('m2'))
})

t.test("a client with a lease has two spare links, so its manager's death needs no dial", async (t) => {
  const status = { leader: 'm1' }
  const { choice, first, chosen, dials } = selectorOver({ m1: status, m2: status, m3: status, m4: status })
  const renew = async (count: number): Promise<void> => {
    for (let done = 0; done < count; done++) {
      choice.onRenewal(await choice.link(1_000, undefined))
      await setImmediate()
    }
  }
  await renew(20)
  t.same([await chosen(), dials.splice(0)], ['m1', ['m2', 'm3']])
  first.close('it has died')
  t.same([await chosen(), dials], ['m2', []])
  await renew(10)
  t.equal(dials.length, 1, 'the lost spare is replaced')
})

t.test('a process that has stopped its links finds no better manager', async (t) => {
  const stopped = (): never => {
    throw new Error('no links')
  }
  const choice = new ManagerSelector({ any: stopped, others: stopped, dial: stopped })
  const link = { identity: { node: 'm1', role: 'manager' }, call: async () => stopped() } as unknown as Link
  t.equal(await choice.better(link), false)
})

t.test('after a switch to a faster manager, calls in progress stay with the previous one until it fails', async (t) => {
  const { choice, first, responses, chosen } = selectorOver({ m1: { leader: 'm2' }, m2: { leader: 'm2' } }, 'm2')
  const reasons: string[] = []
  choice.onMove(({ reason }) => reasons.push(reason))
  // Reports a response that took 300 ms. With this fake, any response starts the search for a faster manager.
  choice.onResponse(first, 300)
  await setImmediate()
  t.equal(await chosen(), 'm2')
  t.equal(await choice.better(first), false)
  responses.m1 = 'nothing'
  t.same(await Promise.all([choice.better(first), choice.better(first)]), [true, true])
  t.same(reasons, ['speed', 'failure'])
})
