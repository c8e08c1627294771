/** Tests `SortedTable`, a map that iterates in key order, by comparing it with a plain `Map` as the model. */
import * as fc from 'fast-check'
import t from 'tap'
import { SortedTable } from '../../../../../lib/protocol/store/collections/sorted-table.js'

type Model = Map<string, number>

const sorted = (model: Model, prefix = '', after = ''): [string, number][] =>
  [...model].filter(([key]) => key.startsWith(prefix) && (after === '' || key > after)).sort(([a], [b]) => (a < b ? -1 : 1))

function assertMatchesModel(table: SortedTable<number>, model: Model, prefix: string, after: string): void {
  const expected = sorted(model)
  const problems = [
    table.size !== model.size,
    String([...table.keys()]) !== String(expected.map(([key]) => key)),
    String([...table.values()]) !== String(expected.map(([, item]) => item)),
    String([...table.valuesWithPrefix(prefix, after)]) !== String(sorted(model, prefix, after).map(([, item]) => item)),
  ]
  if (problems.includes(true)) throw new Error(`differs: ${problems.join()}`)
}

t.test('the table equals a sorted map after any changes, across many chunks', async (t) => {
  const key = fc.oneof(
    fc.integer({ min: 0, max: 5_000 }).map((n) => n.toString(36)),
    fc.string({ maxLength: 3 }),
  )
  const change = fc.tuple(fc.constantFrom('set', 'set', 'set', 'delete', 'empty a range'), key, fc.nat())
  await t.resolves(
    fc.assert(
      fc.property(fc.array(change, { minLength: 1, maxLength: 300 }), key, key, fc.nat(4_000), (changes, prefix, after, size) => {
        const table = new SortedTable<number>()
        const model: Model = new Map()
        const set = (name: string, item: number): void => {
          table.set(name, item)
          model.set(name, item)
        }
        // Mix sequential and random keys.
        for (let at = 0; at < size; at++) set(((at * (size % 2 === 0 ? 1 : 1_231)) % 5_003).toString(36), at)
        for (const [what, name, item] of changes) {
          if (what === 'set') set(name, item)
          const gone =
            what === 'delete'
              ? [name]
              : what === 'set'
                ? []
                : [...model.keys()].filter((each) => each.startsWith(name.slice(0, 1)))
          for (const each of gone) {
            table.delete(each)
            model.delete(each)
          }
        }
        assertMatchesModel(table, model, prefix.slice(0, 1), after)
      }),
      { numRuns: 60 },
    ),
  )
})

t.test('an iterator does not see changes made after its creation', (t) => {
  const table = new SortedTable<number>()
  for (let at = 0; at < 2_000; at++) table.set(String(at).padStart(4, '0'), at)
  const before = [...table.values()]
  const [all, some] = [table.values(), table.valuesWithPrefix('1', '1499')]
  const seen: number[] = []
  for (const item of all) {
    seen.push(item)
    const key = String(item).padStart(4, '0')
    table.delete(key)
    table.set(`${key}x`, -item)
    table.set(String(1_999 - item).padStart(4, '0'), -1)
  }
  t.same(seen, before)
  t.same([...some], before.slice(1_500))
  t.not(table.size, before.length)
  t.same([...table.keys()], [...table.keys()].sort())
  t.end()
})
