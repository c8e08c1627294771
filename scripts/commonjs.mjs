// Makes the CommonJS build, for loaders whose `require` cannot load an ES module. Jest is the common one.
// Node and bundlers never load it. The conditions `module-sync` and `module` in package.json give their `require` the ES
// modules, so a process that both imports and requires skein has one copy of it.
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'

const banner = `'use strict'
const __url = require('node:url')
const __importMeta = { url: __url.pathToFileURL(__filename).href, resolve: (name) => __url.pathToFileURL(require.resolve(name)).href }
const __requirable = (name) => (name.startsWith('file:') ? __url.fileURLToPath(name) : name)`

/**
 * Converts the ES modules in `out` to one file beside them, so both builds find the same programs and pages.
 * Each module in it runs at its first use, so an entry still needs only its own optional peer.
 */
export async function bundleCommonJs(root, out, names) {
  await build({
    stdin: { contents: names.map((name) => `exports['${name}'] = () => require('./${name}.js')`).join('\n'), resolveDir: out },
    outfile: join(out, 'commonjs.cjs'),
    bundle: true,
    format: 'cjs',
    platform: 'node',
    target: 'node26',
    // Jest needs a flag for `import()`.
    supported: { 'dynamic-import': false },
    define: { 'import.meta': '__importMeta' },
    banner: { js: banner },
    minify: true,
    // These keep stack traces readable.
    keepNames: true,
    lineLimit: 200,
    logLevel: 'warning',
    // An entry that only re-exports can import an empty chunk. test/repo/package.test.ts allows no other bare import.
    logOverride: { 'ignored-bare-import': 'silent' },
    plugins: [requiring],
  })
  copyFileSync(join(root, 'node_modules', 'nanoid', 'LICENSE'), join(out, 'nanoid.LICENSE'))
  for (const name of names) writeFileSync(join(out, `${name}.cjs`), entryOf(name))
}

function entryOf(name) {
  return `module.exports = require('./commonjs.cjs')['${name}']()
// Never called. A file tracer that ignores "module-sync" must also find the file that Node loads.
module.traced = () => import('./${name}.js')
`
}

const requiring = {
  name: 'requiring',
  setup({ onResolve, onLoad, onEnd }) {
    // nanoid has no CommonJS build, so it is bundled.
    onResolve({ filter: /^[^.]/ }, ({ path }) =>
      path === 'nanoid' ? undefined : { path: path.replace(/^#/, ''), external: true },
    )
    // `require` takes no URL, such as that of the option `drivers`.
    let rewritten = 0
    onLoad({ filter: /\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace(/\bawait import\((\w+)\)/g, (_, name) => {
        rewritten++
        return `await import(__requirable(${name}))`
      }),
    }))
    onEnd(() => ({ errors: rewritten > 0 ? [] : [{ text: 'found no `await import(NAME)` to rewrite' }] }))
  },
}
