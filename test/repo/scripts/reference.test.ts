/** Keeps the API reference complete. `scripts/reference.mjs --check` type-checks the examples. */
import t from 'tap'
import ts from 'typescript'

const load = (name: string) => import(new URL(`../../../../scripts/reference/${name}.mjs`, import.meta.url).href)
const [{ mainCalls }, { catalogue }, { gapsOfCalls, missingDescriptions }, { openProgram }] = await Promise.all(
  ['areas', 'catalogue', 'gaps', 'program'].map(load),
)

/** One item for each public export. `mainCalls` names the most important calls, whose doc comments need more than a description. */
const api = [...catalogue(openProgram()).values()]

/** Catalogue items for the declarations in a text, as if `entry` exported them. */
function itemsOf(text: string, entry = 'skein') {
  return ts.createSourceFile('sample.d.ts', text, ts.ScriptTarget.Latest, true).statements.map((declaration) => ({
    name: (declaration as ts.InterfaceDeclaration).name.text,
    declarations: [declaration],
    exports: [{ entry }],
    area: { entry },
  }))
}

t.test('every public member of the five main entry points has a description', async (t) => {
  t.ok(api.length > 500, 'the catalogue has found the API')
  t.strictSame(missingDescriptions(api), [])
})

t.test('each of the 60 main calls has an example and names its errors', async (t) => {
  t.equal(new Set(mainCalls).size, 60)
  t.strictSame(gapsOfCalls(api, mainCalls), [])
})

t.test('a missing description is reported for each kind of member', async (t) => {
  const text = `
    declare class Box {
      constructor()
      private hidden
      size: number
      /** @throws ERR_SKEIN_BUSY */
      open(): void
      /** One comment covers all overloads. */
      read(): void
      read(count: number): void
      /** The lid. */
      lid: {
        /** In millimetres. */
        width: number
        height: number
      }
    }`
  const missing = ['Box', 'Box.constructor', 'Box.size', 'Box.open', 'Box.lid.height']
  t.strictSame(
    missingDescriptions(itemsOf(text)),
    missing.map((path) => `${path} has no description`),
  )
  t.strictSame(missingDescriptions(itemsOf(text, 'skein/sim')), ['Box has no description'], 'other entries: only exports')
})

t.test('a main call without an example or real error codes is reported', async (t) => {
  const items = itemsOf(`
    interface ErrorDetail { ERR_SKEIN_BUSY: object }
    interface Box {
      /** @throws ERR_SKEIN_BUSY @example box.open() */
      open(): void
      /** @throws Never. @example box.size() */
      size(): number
      /** @throws as open */
      close(): void
      /** @throws ERR_SKEIN_BUZY @example box.fill() */
      fill(): void
    }`)
  t.strictSame(gapsOfCalls(items, ['Box.open', 'Box.size', 'Box.close', 'Box.fill', 'Box.gone']), [
    'Box.close has no @example',
    'Box.close names no error code in @throws',
    'Box.fill names ERR_SKEIN_BUZY, which is not an error code',
    'Box.gone is not part of the API',
  ])
})
