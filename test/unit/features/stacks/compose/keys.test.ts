/**
 * Checks the table in docs/reference/compose-keys.md against the Compose parser and the Compose specification. Each key is either
 * read, reported (accepted without effect) or refused.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { parseStack } from '../../../../../lib/features/stacks/compose/index.js'
import { page } from '../../../../support/documents.js'
import { needsPublicFiles, publicDir } from './public-files.js'

const namesIn = (cell = ''): string[] => cell.match(/(?<=`)[-\w.]+(?=`)/g) ?? ['']
const joinKeys = (parent: string, key: string): string => (parent === '' ? key : `${parent}.${key}`)

/** The class of each key in the documented table, by its path without the names that users choose. */
const classes = new Map(
  [...page('reference/compose-keys').matchAll(/^\| (.+?) \| (`.+?) \| (\w+) \|/gm)].flatMap(([, under, keys, kind]) =>
    namesIn(under).flatMap((parent) => namesIn(keys).map((key) => [joinKeys(parent, key), kind] as const)),
  ),
)

/** The sections whose entries have names that users choose. */
const namedSections =
  /^(?:services|networks|volumes|secrets|configs|services\.(?:depends_on|networks|ulimits|x-skein-backup\.volumes))$/
const listSections =
  /^(?:include|services\.(?:env_file|label_file|devices|gpus|ports|secrets|configs|volumes|x-skein-routes|x-skein-certificates)|.*\.preferences|.*\.reservations\.(?:devices|generic_resources)|.*\.ipam\.config)$/

/** A stack file in which the key has a value. */
function fileWith([key = '', ...rest]: readonly string[], parent = ''): object {
  const path = joinKeys(parent, key)
  if (rest.length === 0) return { [key]: { a: 'b' } }
  const value = { ...(path === 'services' && { image: 'app' }), ...fileWith(rest, path) }
  if (namedSections.test(path)) return { [key]: { a: value } }
  return { [key]: listSections.test(path) ? [value] : value }
}

function classOf(keys: readonly string[]): string {
  const { findings } = parseStack(JSON.stringify(fileWith(keys)), { stack: 's', dir: '/', env: {} })
  const isHere = ({ path }: { readonly path: string }): boolean => path.replace(/\.a(?=\.)|\[0\]/g, '') === keys.join('.')
  const reason = findings.problems.find(isHere)?.why ?? ''
  if (reason.startsWith('unknown key')) return 'unknown'
  if (/only whole|stores \w+ itself|as they are|move it there/.test(reason)) return 'refused'
  return findings.notHonoured.some(isHere) ? 'reported' : 'read'
}

t.test('the reader treats each documented key as the table says, and refuses others', async (t) => {
  const expected = [...classes].map(([path, kind]) => [path, kind === 'reported' || kind === 'refused' ? kind : 'read'] as const)
  const misspelt = [...new Set(expected.map(([path]) => path.replace(/[^.]+$/, 'colour')))].map(
    (path) => [path, 'unknown'] as const,
  )
  t.ok(expected.length > 250)
  t.strictSame(
    [...expected, ...misspelt].filter(([path, kind]) => classOf(path.split('.')) !== kind),
    [],
  )
})

interface Schema {
  readonly $ref?: string
  readonly definitions?: Record<string, Schema>
  readonly properties?: Record<string, Schema>
  readonly patternProperties?: Record<string, Schema>
  readonly items?: Schema
  readonly oneOf?: readonly Schema[]
}

t.test('the table has every key of the Compose specification', needsPublicFiles, async (t) => {
  const root: Schema = JSON.parse(readFileSync(join(publicDir, 'compose-spec.json'), 'utf8'))
  const pathsIn = (
    { $ref = '', properties = {}, patternProperties = {}, items, oneOf = [] }: Schema,
    parent: string,
  ): string[] => {
    if (classes.get(parent) === 'reported') return []
    const inner = [root.definitions?.[$ref.replace(/.*\//, '')], items, ...oneOf, ...Object.values(patternProperties)]
    return [
      ...Object.entries(properties).flatMap(([key, schema]) => [
        joinKeys(parent, key),
        ...pathsIn(schema, joinKeys(parent, key)),
      ]),
      ...inner.flatMap((schema) => (schema === undefined ? [] : pathsIn(schema, parent))),
    ]
  }
  const paths = pathsIn(root, '')
  t.ok(paths.length > 250)
  t.strictSame(
    paths.filter((path) => !classes.has(path)),
    [],
  )
})
