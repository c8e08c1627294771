/**
 * Tests how the leader splits a large assignment message (the tasks that a worker should run) into pieces, and how the worker
 * joins them again.
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { decode, encode } from '../../../../lib/base/wire/codec.js'
import { type AssignmentPiece, joinPieces, piecesOf } from '../../../../lib/protocol/contract/peers/assignment-pieces.js'
import type { AssignedTask, Assignments } from '../../../../lib/protocol/contract/peers/session.js'

/** A message that assigns `tasks` tasks and removes `removed` others. The tasks share one spec of each size in `specBytes`. */
function messageOf(specBytes: readonly number[], tasks: number, removed: number): Assignments {
  const specs = specBytes.map((bytes) => ({ env: { LARGE: 'x'.repeat(bytes) } }) as unknown as AssignedTask['spec'])
  const set = Array.from({ length: tasks }, (_, slot): AssignedTask => {
    const spec = specs[slot % specs.length] as AssignedTask['spec']
    return { id: `s.${slot}.1`, service: 's', serviceName: 'web', slot, desired: 'running', spec }
  })
  return {
    type: 'complete',
    appliesTo: 0,
    resultsIn: 1,
    set,
    remove: Array.from({ length: removed }, (_, slot) => `r.${slot}.1`),
  }
}

/** Encodes and decodes each item, with a limit of 1 MiB, and joins the pieces into messages. */
async function joined(items: readonly AssignmentPiece[]): Promise<Assignments[]> {
  async function* link() {
    for (const item of items) yield decode(encode(item), 2 ** 20) as AssignmentPiece
  }
  const messages: Assignments[] = []
  for await (const message of joinPieces(link())) messages.push(message)
  return messages
}

t.test('messages of any size arrive whole, over a link that takes 1 MiB at a time', async () => {
  const specBytes = fc.array(fc.constantFrom(1, 200_000), { minLength: 1, maxLength: 8 })
  const message = fc.tuple(specBytes, fc.constantFrom(0, 1, 9, 2_100), fc.constantFrom(0, 3, 2_100))
  const property = fc.property(fc.array(message, { maxLength: 2 }), async (shapes) => {
    const messages = shapes.map((shape) => messageOf(...shape))
    const sizes = ({ set, ...rest }: Assignments) => ({ ...rest, set: set.map((task) => [task.id, task.spec.env.LARGE?.length]) })
    assert.deepEqual((await joined(messages.flatMap((each) => [...piecesOf(each)]))).map(sizes), messages.map(sizes))
  })
  await fc.assert(property, { numRuns: 20, seed: 1 })
})

t.test('a spec is sent once, however many tasks use it', async (t) => {
  const pieces = [...piecesOf(messageOf([100_000], 5_000, 0))]
  t.equal(pieces.flatMap(({ specs }) => specs).length, 1)
})

t.test('a truncated message is not applied', async (t) => {
  t.same(await joined([...piecesOf(messageOf([1], 5_000, 0))].slice(0, -1)), [])
})
