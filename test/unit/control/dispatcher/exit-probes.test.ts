/**
 * Tests `ExitProbes`. When a node's connection breaks, the leader dials the node's address: a refused connection confirms that
 * its process has exited. `confirm(node, delayMs)` schedules a probe, and `drop` cancels it.
 */
import t from 'tap'
import { type DialResult, ExitProbes } from '../../../../lib/control/dispatcher/exit-probes.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'

function setUp(dialResult: DialResult | PromiseWithResolvers<DialResult>) {
  const clock = new ManualClock()
  const dialled: string[] = []
  const refused: string[] = []
  const confirmations = new ExitProbes({
    clock,
    dial: async (address) => {
      dialled.push(address)
      return typeof dialResult === 'string' ? dialResult : await dialResult.promise
    },
    address: (node) => (node === 'unknown' ? undefined : `${node}:1`),
    refused: (node) => refused.push(node),
  })
  const pass = async (ms: number): Promise<void> => {
    clock.advance(ms)
    for (let tick = 0; tick < 5; tick++) await new Promise(setImmediate)
  }
  return { clock, dialled, refused, confirmations, pass }
}

t.test('a refused dial is reported once and not repeated', async (t) => {
  const { confirmations, dialled, refused, pass, clock } = setUp('refused')
  confirmations.confirm('a', 500)
  confirmations.confirm('a', 500)
  confirmations.confirm('unknown', 500)
  await pass(499)
  t.same(dialled, [], 'the dial is delayed, because a dying process closes its connections before its port')
  await pass(1)
  await pass(5_000)
  t.same(dialled, ['a:1'])
  t.same(refused, ['a'])
  t.equal(clock.pending, 0)
})

t.test('a node that accepts connections is dialled three times in all; an unresponsive one only once', async (t) => {
  const accepting = setUp('accepting')
  accepting.confirmations.confirm('a', 500)
  for (let attempt = 0; attempt < 10; attempt++) await accepting.pass(500)
  t.equal(accepting.dialled.length, 3)
  const silent = setUp('silent')
  silent.confirmations.confirm('a', 500)
  for (let attempt = 0; attempt < 10; attempt++) await silent.pass(500)
  t.equal(silent.dialled.length, 1)
  t.same([...accepting.refused, ...silent.refused], [])
})

t.test('a dial result is ignored if the node has made contact meanwhile', async (t) => {
  const response = Promise.withResolvers<DialResult>()
  const { confirmations, dialled, refused, pass } = setUp(response)
  confirmations.confirm('a', 500)
  await pass(500)
  confirmations.drop('a')
  confirmations.confirm('b', 500)
  response.resolve('refused')
  await pass(0)
  t.same(refused, [])
  confirmations.end()
  await pass(1_000)
  t.same(dialled, ['a:1'])
})

t.test('when a thousand links end together, 64 nodes are dialled at a time', async (t) => {
  const response = Promise.withResolvers<DialResult>()
  const { confirmations, dialled, refused, pass } = setUp(response)
  for (let node = 0; node < 1_000; node++) confirmations.confirm(`n${node}`, 500)
  await pass(500)
  t.equal(dialled.length, 64)
  response.resolve('refused')
  await pass(0)
  for (let tick = 0; refused.length < 1_000 && tick < 1_000; tick++) await pass(0)
  t.equal(refused.length, 1_000)
})
