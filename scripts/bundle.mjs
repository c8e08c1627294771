// Makes the published package: lib/ as a few files in dist/npm/, with the types that its entries refer to.
// Importing fifty files instead of hundreds halves the cost of a start.
import { chmodSync, copyFileSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { bundleCommonJs } from './commonjs.mjs'
import { bundled, bundleModules, required } from './es-modules.mjs'
import { chunkFileName, fewChunks } from './few-chunks.mjs'
import { bundlePages } from './pages.mjs'
import { publicTypes } from './public-types.mjs'

/** These are started by path. All bundles land in one folder, so such a program lies beside its starter, as in lib/. */
const programs = {
  cli: 'lib/frontends/cli/main.ts',
  'peer-process': 'lib/frontends/cli/demo/peer-process.ts',
  'skein-thread': 'lib/peer/thread/skein-thread.ts',
}

/** Needs the declarations that tsc wrote to dist/lib/. */
export async function bundle(root) {
  const out = join(root, 'dist', 'npm')
  rmSync(out, { recursive: true, force: true })
  const entries = publishedEntries(root)
  const inputs = { ...entries, ...programs }
  await bundleModules(root, inputs, { dir: out, chunkFileNames: chunkFileName, codeSplitting: fewChunks(root) })
  chmodSync(join(out, 'cli.js'), 0o755)
  // Every node runs it. It needs a sixth of the code in the chunks that it would share with the peer.
  await bundleModules(root, 'lib/runtime/ingress/skein-proxy.ts', { dir: out, codeSplitting: false })
  // It starts beside the demo's first peer, and needs one function of the demo.
  await bundleModules(root, 'lib/frontends/cli/demo/janitor.ts', { dir: out, codeSplitting: false })
  // It runs in a container that sees no package.
  await bundleModules(root, 'lib/runtime/files/mirror/skein-mover.ts', { dir: out, codeSplitting: false })
  // It starts twice for every stage of a student's Raft, and must not split the chunks that peers load.
  await bundleModules(root, 'lib/lab/grader/skein-grader.ts', { dir: out, codeSplitting: false })
  for (const [name, { licence }] of Object.entries(bundled))
    copyFileSync(join(root, 'node_modules', name, licence), join(out, `${name}.${licence}`))
  for (const [name, exported] of Object.entries(required))
    writeFileSync(
      join(out, `${name}.js`),
      `import { createRequire } from 'node:module'\n${exported} createRequire(import.meta.url)('${name}')\n` +
        "export const traced = () => import('./traced.cjs')\n",
    )
  await Promise.all([bundlePages(root), bundleCommonJs(root, out, Object.keys(entries))])
  writeFileSync(join(out, 'traced.cjs'), tracedFiles(out))
  const types = join(out, 'types')
  const modules = Object.values(entries).map((file) => relative('lib', file).replace(/\.ts$/, ''))
  const compiled = join(root, 'dist', 'lib')
  for (const [file, text] of publicTypes(modules.map((module) => join(compiled, `${module}.d.ts`)))) {
    const target = join(types, relative(compiled, file))
    mkdirSync(dirname(target), { recursive: true })
    writeFileSync(target, text)
  }
  // An ES module may import CommonJS types, but under `node16` not the reverse. Two sets would make each class two types.
  for (const module of modules) writeFileSync(join(types, `${module}.d.mts`), `export * from './${basename(module)}.js'\n`)
  writeFileSync(join(types, 'package.json'), '{ "type": "commonjs" }\n')
}

/** The source of each entry that users can import, by the name of its bundle. */
function publishedEntries(root) {
  const subpaths = readdirSync(join(root, 'lib', 'entries')).map((file) => [basename(file, '.ts'), `lib/entries/${file}`])
  return { index: 'lib/index.ts', ...Object.fromEntries(subpaths) }
}

/**
 * Names what skein loads by a computed path, in the forms that file tracers such as @vercel/nft understand. They reach this list
 * through the wrappers of `required`. Bundlers skip those wrappers, so they copy no program into an app's bundle.
 */
function tracedFiles(out) {
  const files = readdirSync(out)
  const started = files.filter((file) => /^skein-.*\.js$/.test(file)).map((file) => `./${file}`)
  const scripts = readdirSync(join(out, 'dashboard')).map((file) => `dashboard/${file}`)
  return [
    '// Never loaded. It shows file tracers what skein needs at run time.',
    "const fs = require('fs')",
    "const path = require('path')",
    ...Object.keys(required).map((name) => `require('${name}')`),
    ...[...started, 'bcryptjs', 'apache-md5'].map((name) => `import('${name}')`),
    "try { require('acme-client') } catch {}",
    ...[...files.filter((file) => file.endsWith('.html.gz')), ...scripts].map(
      (file) => `fs.readFileSync(path.join(__dirname, '${file}'))`,
    ),
    '',
  ].join('\n')
}
