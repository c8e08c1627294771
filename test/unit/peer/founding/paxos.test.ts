/**
 * Tests `FoundingCore`, the Paxos logic with which the initial managers (founders) bootstrap exactly one cluster.
 * `simulateFounding` injects faults until `chaosMs`, and returns every value that was chosen. `expect` is the configured number
 * of founders, and `amnesias` limits the restarts that lose their state.
 */
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { FoundingCore, type PaxosEffects, type PaxosRequest } from '../../../../lib/peer/founding/paxos.js'
import { type SimOptions, type SimResult, simulateFounding } from './founding-sim.js'

const chaos = { chaosMs: 40_000, endMs: 120_000 }

function run(o: Omit<SimOptions, 'seed'>, seeds: number): readonly (SimResult & { readonly seed: number })[] {
  return Array.from({ length: seeds }, (_, seed) => ({ seed, ...simulateFounding({ ...o, seed }) }))
}

t.test('loss, crashes, lost state and partitions never yield two clusters, and one forms once all can communicate', async (t) => {
  for (const expect of [1, 2, 3, 5]) {
    let crashes = 0
    for (const result of run({ ...chaos, processes: expect, expect, amnesias: expect - 1 }, 400)) {
      crashes += result.crashes
      const values = [...result.values]
      const isOne = values.length === 1 && values[0]?.members.length === expect
      const allKnow = result.decided.every((value) => value !== undefined && value.by === values[0]?.by)
      if (!isOne || !allKnow) t.fail(`seed ${result.seed}, ${expect} processes: ${JSON.stringify(result)}`)
    }
    t.ok(crashes > 400, `${expect} processes: ${crashes} crashes in 400 runs, always one cluster`)
  }
})

t.test('five processes that each expect three still bootstrap only one cluster', async (t) => {
  for (const result of run({ ...chaos, processes: 5, expect: 3, amnesias: 0 }, 400)) {
    if (result.values.size !== 1 || result.decided.includes(undefined)) t.fail(`seed ${result.seed}: ${JSON.stringify(result)}`)
  }
  t.pass('400 runs')
})

t.test('neither half of a permanent partition bootstraps a cluster', async (t) => {
  const halves = [
    [0, 1, 2],
    [3, 4],
  ]
  for (const { values, seed } of run({ ...chaos, endMs: 60_000, processes: 5, expect: 5, amnesias: 0, halves }, 30)) {
    if (values.size > 0) t.fail(`seed ${seed}`)
  }
  t.pass('30 runs')
})

t.test('the simulation detects a second cluster when quorums are too small', async (t) => {
  const results = run({ ...chaos, processes: 5, expect: 2, amnesias: 4 }, 60)
  t.ok(results.some(({ values }) => values.size > 1))
})

t.test('a restarted process answers only with the chosen value', async (t) => {
  const value = { by: 'a', members: ['a'] }
  const memory = { promised: { round: 3, id: 'a' }, accepted: { ballot: { round: 3, id: 'a' }, value }, decided: true }
  // The arguments are the participant, `expect`, a random source and the acceptor state from disk.
  const core = new FoundingCore({ id: 'b', name: 'b', address: 'b:1' }, 3, seededRandom(1), memory)
  t.same(core.tick(0), { outcome: { type: 'decided', value } })
  t.same(core.handleRequest({ type: 'prepare', ballot: { round: 9, id: 'c' } }).answer, { type: 'decided', value })
})

t.test('a promise outlives a restart: a lower ballot is refused', async (t) => {
  const self = { id: 'b', name: 'b', address: 'b:1' }
  const first = new FoundingCore<string>(self, 2, seededRandom(1), undefined)
  const { memory } = first.handleRequest({ type: 'prepare', ballot: { round: 2, id: 'c' } })
  const second = new FoundingCore<string>(self, 2, seededRandom(1), memory)
  t.match(second.handleRequest({ type: 'accept', ballot: { round: 2, id: 'a' }, value: 'x' }).answer, { type: 'refused' })
  t.match(second.handleRequest({ type: 'accept', ballot: { round: 2, id: 'c' }, value: 'x' }).answer, { type: 'accepted' })
  t.match(second.handleRequest({ type: 'prepare', ballot: { round: 3, id: 'a' } }).answer, { accepted: { value: 'x' } })
})

t.test('founders bootstrap a cluster even if responses take longer than the first ballot', async (t) => {
  const person = (id: string) => ({ id, name: id, address: id })
  const cores = ['a', 'b'].map((id) => new FoundingCore<string>(person(id), 2, seededRandom(1), undefined))
  const [proposer, other] = cores as [FoundingCore<string>, FoundingCore<string>]
  const responseMs = 5_000
  const due: { readonly atMs: number; readonly from: FoundingCore<string>; readonly question: PaxosRequest<string> }[] = []
  for (let nowMs = 0; nowMs < 60_000 && proposer.outcome === undefined; nowMs += 500) {
    // Delays each request by `responseMs`. `make` asks the caller for a value to propose, which `made` supplies.
    const carryOut = ({ request, make }: PaxosEffects<string>): void => {
      for (const from of cores)
        if (request?.to.includes(from.self)) due.push({ atMs: nowMs + responseMs, from, question: request.question })
      if (make !== undefined) carryOut(proposer.made(make.ballot, 'cluster'))
    }
    proposer.onResponse(other.self, { type: 'present' }, nowMs)
    carryOut(proposer.tick(nowMs))
    for (const { from, question } of due.filter(({ atMs }) => atMs === nowMs))
      carryOut(proposer.onResponse(from.self, from.handleRequest(question).answer, nowMs))
  }
  t.same(proposer.outcome, { type: 'decided', value: 'cluster' })
})

t.test('a repeated ballot step gets the same response, and is saved only once', async (t) => {
  const core = new FoundingCore<string>({ id: 'a', name: 'a', address: 'a:1' }, 3, seededRandom(1), undefined)
  for (const round of [1, 2])
    for (const type of ['prepare', 'accept'] as const) {
      const question = { type, ballot: { round, id: 'b' }, value: 'cluster' }
      const { answer, memory } = core.handleRequest(question)
      t.strictSame(memory?.promised, question.ballot, `${type} ${round} is saved`)
      t.strictSame(core.handleRequest(question), { answer }, `${type} ${round} is not saved again`)
    }
})
