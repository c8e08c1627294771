/**
 * Tests the warnings of a deploy that moves a service onto or off a routed network, one on which containers reach each other
 * directly across nodes. A stopped service gets no warning. Each case lists the networks before and after, of which only `routed`
 * is routed.
 */
import t from 'tap'
import { moveWarnings } from '../../../../lib/features/stacks/routing/moves.js'
import type { Stack } from '../../../../lib/model/stacks/loaded-stack.js'

const serviceOn = (networks: string) => ({ name: 'shop_db', task: { image: 'db', networks: networks.split(' ') } })

for (const [before, after, warning] of [
  ['local', 'routed', /may not reach each other.*skein stack stop shop/],
  ['routed front', 'local front', /from routed to local, which is not routed/],
  ['local', 'local routed', /^$/],
  ['local', 'front', /^$/],
  ['routed', 'routed', /^$/],
] as const)
  t.test(`a service moves from ${before} to ${after}`, async (t) => {
    const stack = { name: 'shop', services: [serviceOn(after)] } as unknown as Stack
    t.match(moveWarnings(stack, [{ spec: serviceOn(before) }], ['routed'])[0]?.text ?? '', warning)
    t.same(moveWarnings(stack, [{ spec: serviceOn(before), stopped: { by: 'admin', atMs: 0 } }], ['routed']), [])
  })
