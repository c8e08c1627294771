// Bundles TypeScript sources as ES modules for Node, with Rolldown.
import { isAbsolute, join } from 'node:path'
import { build } from 'rolldown'
import { parseSync, Visitor } from 'rolldown/utils'

/**
 * CommonJS packages, and how their used parts are exported. `require` bypasses Node's module loader and saves a quarter of the
 * time of importing skein. Bundlers take the packages themselves, through `imports` in package.json.
 */
export const required = {
  ws: 'export const { WebSocket, WebSocketServer } =',
  debug: 'export default',
  commander: 'export const { Argument, Command, CommanderError, InvalidArgumentError, Option } =',
  picocolors: 'export default',
}

/** Packages that install 5.5 MB, of which skein uses a tenth. No public type may refer to them: a schema needs `@internal`. */
export const bundled = {
  aws4fetch: { module: 'dist/aws4fetch.esm.mjs', licence: 'LICENSE' },
  croner: { module: 'dist/croner.js', licence: 'LICENSE' },
  msgpackr: { module: 'index.js', licence: 'LICENSE' },
  valibot: { module: 'dist/index.mjs', licence: 'LICENSE.md' },
  yaml: { module: 'browser/index.js', licence: 'LICENSE' },
}

/** `output` has Rolldown's output options. */
export async function bundleModules(root, input, output) {
  await build({
    cwd: root,
    input,
    platform: 'node',
    transform: { target: 'node20' },
    // As `sideEffects` in package.json says. A module or package is loaded only where its exports are used.
    treeshake: { moduleSideEffects: false },
    // An inlined constant leaves a needless import of its chunk behind.
    optimization: { inlineConst: false },
    preserveEntrySignatures: 'allow-extension',
    checks: { pluginTimings: false, ineffectiveDynamicImport: false },
    plugins: [packages(root), imports(root)],
    // V8 keeps a file with one wide character at two bytes for each.
    // Comments would be a twelfth of the package, and the declarations have them already.
    output: { format: 'esm', sourcemap: true, comments: false, charset: 'ascii', hashCharacters: 'base36', ...output },
  })
}

function packages(root) {
  function handler(path, importer) {
    if (importer === undefined || isAbsolute(path)) return null
    const [name] = path.split('/')
    if (name in bundled) return join(root, 'node_modules', name, bundled[name].module)
    return { id: path in required ? `#${path}` : path, external: true }
  }
  return { name: 'packages', resolveId: { filter: { id: /^[\w@]/ }, handler } }
}

/**
 * Makes an `import()` of a file that an upgrade has removed ask for a restart. The lines keep their numbers.
 * Also refuses an import for its side effects, which the bundle would lack.
 */
function imports(root) {
  const explainer = `\nimport { explainFailedImport } from ${JSON.stringify(join(root, 'lib', 'base', 'installation.ts'))}`
  function handler(code, id) {
    const ends = []
    new Visitor({
      ImportDeclaration({ specifiers, source }) {
        if (specifiers.length === 0) throw new Error(`${id} imports ${source.value} for side effects; call a function instead`)
      },
      ImportExpression({ source, end }) {
        if (source.value?.startsWith('.')) ends.push(end)
      },
    }).visit(parseSync(id, code).program)
    if (ends.length === 0) return null
    const parts = [0, ...ends].map((start, at) => code.slice(start, ends[at]))
    return { code: parts.join('.catch(explainFailedImport)') + explainer, map: null }
  }
  return { name: 'imports', transform: { filter: { id: /\.ts$/, code: /\bimport(\(| ')/ }, handler } }
}
