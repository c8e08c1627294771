/** Keeps the API reference complete. `scripts/reference.mjs --check` type-checks the examples. */
import t from 'tap'
import ts from 'typescript'

const load = (name: string) => import(new URL(`../../../../scripts/reference/${name}.mjs`, import.meta.url).href)
const [{ mainCalls }, { catalogue }, { gapsOfCalls, missingDescriptions }, { openProgram }] = await Promise.all(
  ['areas', 'catalogue', 'gaps', 'program'].map(load),
)
const [{ advancedItems, gapsOfMarks }, { apiPages }] = await Promise.all(['advanced', 'api-pages'].map(load))

const program = openProgram()
const catalogued = catalogue(program)
/** One item for each public export. `mainCalls` names the most important calls, whose doc comments need more than a description. */
const api = [...catalogued.values()]
const pages = new Map<string, string>(apiPages(program, catalogued, (problem: string) => t.fail(problem)))

/** Catalogue items for the declarations in a text, as if `entry` exported them. */
function itemsOf(text: string, entry = 'skein') {
  return ts.createSourceFile('sample.d.ts', text, ts.ScriptTarget.Latest, true).statements.map((declaration) => ({
    name: (declaration as ts.InterfaceDeclaration).name.text,
    kind: ts.isClassDeclaration(declaration) ? 'class' : 'interface',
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

t.test('advanced items are only on their own page, with what to use instead', async (t) => {
  const advanced = pages.get('api/advanced.md') ?? ''
  const ordinary = [...pages].flatMap(([path, text]) => (path === 'api/advanced.md' ? [] : text)).join('\n')
  for (const heading of ['class RaftRunner', 'Services.converge', 'Cluster.blobs']) {
    t.match(advanced, new RegExp(`^### ${heading}\n\n\\*\\*Advanced\\.\\*\\* \\w`, 'm'), heading)
    t.notMatch(ordinary, new RegExp(`^#+ ${heading}$`, 'm'))
  }
  const [cluster] = /^## interface Cluster\n[\s\S]*?^## /m.exec(ordinary) ?? ['']
  t.match(cluster, '| `level` |')
  t.notMatch(cluster, '| `blobs` |', "a field leaves its type's table")
  t.notMatch(pages.get('api.md'), 'advanced.md#', 'the index lists none of them')
})

t.test('a type moves to the advanced page only if nothing ordinary uses it', async (t) => {
  const items = itemsOf(`
    interface Box {
      open(): Shared
      /** @advanced Use open. */
      force(tool: Tool): Shared
    }
    interface Tool { handle: Handle, maker: Maker }
    interface Handle { tool: Tool }
    interface Shared {}
    declare class Maker {}
    /** @advanced Use Box. */
    interface Crate { slat: Slat }
    interface Slat {}
    interface Shelf { crate: Crate }`)
  const usesOf = (declarations: ts.Node[], skipped: ts.Node[]) => {
    const text = skipped.reduce((rest, node) => rest.replace(node.getText(), ''), declarations[0]?.getText() ?? '')
    return items.filter(({ name }) => text.includes(`: ${name}`))
  }
  const moved: Map<{ name: string }, { name: string }[]> = advancedItems(items, usesOf)
  t.strictSame(Object.fromEntries([...moved].map(([item, users]) => [item.name, users.map(({ name }) => name)])), {
    Crate: [],
    Slat: ['Crate'],
    Tool: ['Box.force'],
    Handle: ['Box.force'],
  })
})

t.test('a tag without advice, or inside an unnamed object type, is reported', async (t) => {
  t.strictSame(gapsOfMarks(api), [])
  const items = itemsOf(`
    /** @advanced */
    interface Box {
      /** The lid. @advanced */
      lid: string
      size: {
        /** @advanced Use width. */
        breadth: number
      }
    }`)
  t.strictSame(gapsOfMarks(items), [
    'Box does not say in @advanced what to use instead',
    'Box.lid does not say in @advanced what to use instead',
    'Box tags breadth inside an object type; give that type a name',
  ])
})

t.test('the index links to every page of the API', async (t) => {
  for (const path of pages.keys()) if (path !== 'api.md') t.match(pages.get('api.md'), `](${path})`)
})
