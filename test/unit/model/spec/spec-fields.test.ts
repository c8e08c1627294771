/**
 * Tests the table that has one row for each field of a service spec. A row's `level` is the feature level that introduced the
 * field. Its `change` is the effect of changing it: `keep` leaves the tasks alone, `version` starts a new spec version, and
 * `replace` also replaces the tasks.
 */
import t from 'tap'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import { comparisonOf, haveSameProgram, haveSameVersion } from '../../../../lib/model/spec/spec-change.js'
import { type FieldMetadata, type SpecFieldTable, withDefaults } from '../../../../lib/model/spec/spec-field.js'
import { specFields } from '../../../../lib/model/spec/spec-fields.js'
import { flag } from '../../../../lib/model/validate.js'

const row = { level: 5, change: 'keep', schema: flag() } as const
// The compiler checks these lines.
// @ts-expect-error a field without a row
void ({ a: row } satisfies SpecFieldTable<{ a?: boolean; b?: boolean }>)
// @ts-expect-error a nested field without a row
void ({ a: { ...row, fields: {} } } satisfies SpecFieldTable<{ a?: readonly { b?: boolean }[] }>)
// @ts-expect-error a row without a level
void ({ a: { change: 'keep', schema: flag() } } satisfies SpecFieldTable<{ a?: boolean }>)
// @ts-expect-error a default of another type
void ({ a: { ...row, default: 1 } } satisfies SpecFieldTable<{ a?: boolean }>)

t.test('a field that holds objects has the strongest change of their fields', async (t) => {
  const order = ['keep', 'ports', 'version', 'replace']
  const wrong = (path: string, { change, fields }: FieldMetadata): string[] => {
    if (fields === undefined) return []
    const strongest = order.findLast((each) => Object.values(fields).some((inner) => inner.change === each))
    return [
      ...(strongest === change ? [] : [path]),
      ...Object.entries(fields).flatMap(([name, inner]) => wrong(`${path}.${name}`, inner)),
    ]
  }
  t.strictSame(wrong('spec', { level: 1, change: 'replace', fields: specFields }), [])
})

t.test('a change starts a version, or replaces tasks, as its row says', async (t) => {
  const base = { name: 'web', task: { image: 'x' }, ports: ['8080:80'] }
  const cases: [object, string][] = [
    [{ task: { image: 'x', container: { dns: { search: ['a'] } } } }, 'replace'],
    [{ task: { image: 'x', resources: { limit: { pids: 9 } } } }, 'replace'],
    [{ ports: ['8080:81'] }, 'replace'],
    [{ placement: { maxPerNode: 1 } }, 'version'],
    [{ restart: { delayMs: 1 } }, 'version'],
    [{ task: { image: 'x', stopGraceMs: 10_000 }, restart: { when: 'any' } }, 'keep'],
    [{ ports: ['8081:80'], routes: [{}], drainMs: 1, labels: { a: 'b' }, mode: { replicas: 2 }, update: { delayMs: 1 } }, 'keep'],
  ]
  for (const [more, change] of cases) {
    const [a, b] = [resolveServiceSpec(base).resolved, resolveServiceSpec({ ...base, ...more }).resolved]
    t.equal(haveSameVersion(a, b) ? 'keep' : haveSameProgram(a, b) ? 'version' : 'replace', change, JSON.stringify(more))
  }
})

t.test('a nested field that keeps tasks is left out of the comparison, also in lists', async (t) => {
  const replace = { level: 1, change: 'replace' } as const
  // Builds an equality check that looks only at the fields whose `change` is `replace`.
  const isSame = comparisonOf({ ...replace, fields: { items: { ...replace, fields: { id: replace, note: row } } } }, ['replace'])
  t.ok(isSame({ items: [{ id: 1, note: true }, 'a'] }, { items: [{ id: 1 }, 'a'] }))
  t.notOk(isSame({ items: [{ id: 1 }] }, { items: [{ id: 2 }] }))
  t.notOk(isSame({ items: [{ id: 1 }] }, { items: [{ id: 1 }, { id: 1 }] }))
  t.notOk(isSame({ items: [{ id: 1 }] }, {}))
})

t.test('the default of a field from a later feature level is not stored, so an upgrade changes no task', async (t) => {
  const rows = { first: { ...row, level: 1, default: true }, bare: { ...row, level: 1 }, later: { ...row, default: true } }
  t.strictSame(withDefaults(rows, {}), { first: true, bare: undefined })
})
