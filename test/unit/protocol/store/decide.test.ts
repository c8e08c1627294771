/**
 * Tests where a service spec is resolved, which means validated and completed with defaults. That depends on the feature level,
 * the protocol version that all managers support. At level 1 each manager resolves the spec while it applies the command. From
 * level 2 the leader does so first, in `resolveServiceOps`, and the log carries the result. `op` generates random operations, and
 * `found` bootstraps the cluster.
 */
import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { applyCommand } from '../../../../lib/protocol/store/apply.js'
import type { Op, StoreCommand } from '../../../../lib/protocol/store/command.js'
import { decodeCommand, encodeCommand } from '../../../../lib/protocol/store/command-codec.js'
import { resolveServiceOps } from '../../../../lib/protocol/store/resources/service/decide.js'
import { Tables } from '../../../../lib/protocol/store/tables.js'
import { command, op } from './commands.js'
import { found } from './harness.js'

/** Applies operations in their log form for this level. Returns the outcome's code. */
function apply(tables: Tables, input: StoreCommand, index: number): string {
  let ops: readonly Op[] = []
  try {
    ops = resolveServiceOps(tables, input.ops)
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    applyCommand(tables, { ...input, ops: [] }, index)
    return error.code
  }
  const { outcome } = applyCommand(tables, decodeCommand(encodeCommand({ ...input, ops })), index)
  return outcome.ok ? 'ok' : outcome.code
}

const servicesOf = (tables: Tables) =>
  [...tables.services()].map((service) => [service, tables.spec(service.id, service.specVersion)])

t.test('resolving specs on the leader gives the same services as resolving them during apply', async (t) => {
  const first = (level: number): StoreCommand => ({
    requestId: 'first',
    atMs: 1,
    by: 'leader',
    ops: [found, { op: 'cluster.level', level }],
  })
  await fc.assert(
    fc.property(fc.array(op, { maxLength: 40 }), (ops) => {
      const [atLevel1, atLevel2] = [new Tables(), new Tables()]
      applyCommand(atLevel1, first(1), 1)
      applyCommand(atLevel2, first(2), 1)
      for (const [index, each] of ops.entries()) {
        // Use one operation per command, because `resolveServiceOps` sees only the state from before the command.
        const one = command(`request-${index}`, [each], index)
        const codes = [atLevel1, atLevel2].map((tables) => apply(tables, one, index + 2))
        if (codes[0] !== codes[1]) return false
      }
      return isDeepStrictEqual(servicesOf(atLevel2), servicesOf(atLevel1))
    }),
    { seed: 7, numRuns: 300 },
  )
  t.pass('for 300 runs of random operations')
})

t.test('at level 2 a refusal is stored without its message', async (t) => {
  const tables = new Tables()
  const rejected: StoreCommand = { requestId: 'r', atMs: 1, by: 'client', ops: [{ op: 'service.remove', id: 'service00001' }] }
  applyCommand(tables, { requestId: 'f', atMs: 1, by: 'leader', ops: [found, { op: 'cluster.level', level: 2 }] }, 1)
  t.match(applyCommand(tables, rejected, 2).outcome, { code: 'ERR_SKEIN_NOT_FOUND', message: /there is none/ })
  t.match(tables.outcomeOf('r'), { code: 'ERR_SKEIN_NOT_FOUND', message: '', detail: { kind: 'service' } })
})

t.test('a spec that fits in a command at level 1 also fits at level 2, unchanged', async (t) => {
  const tables = new Tables()
  applyCommand(tables, { requestId: 'f', atMs: 1, by: 'leader', ops: [found, { op: 'cluster.level', level: 2 }] }, 1)
  const env = Object.fromEntries(Array.from({ length: 300 }, (_, index) => [`V${index}`, String(index).repeat(1_500)]))
  const [labels, options] = [{ team: 'blue' }, { image: 'x' }]
  const create = (word: string): Op => {
    const task = { command: ['work'], env: { ...env, word }, options }
    return { op: 'service.create', id: 'service00001', spec: { name: 'web', labels, task } }
  }
  t.equal(apply(tables, command('create', [create('a')], 1), 2), 'ok')
  t.match(tables.spec('service00001', 1), { labels, task: { env: { ...env, word: 'a' }, options, stopSignal: 'SIGTERM' } })
  const { spec } = create('b') as Extract<Op, { op: 'service.create' }>
  t.equal(apply(tables, command('update', [{ op: 'service.update', id: 'service00001', spec }], 2), 3), 'ok')
  t.match(tables.service('service00001'), { specVersion: 2 }, 'a changed variable starts a new spec version')
  t.equal(apply(tables, command('again', [{ op: 'service.update', id: 'service00001', spec }], 3), 4), 'ok')
  t.match(tables.service('service00001'), { specVersion: 2, version: 3 })
})
