// Makes the published package: lib/ as a few files in dist/npm/, with the types that its entries refer to.
// Importing fifty files instead of hundreds halves the cost of a start.
import { chmodSync, copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { bundleCommonJs } from './commonjs.mjs'
import { bundleModules, required } from './es-modules.mjs'
import { chunkFileName, fewChunks } from './few-chunks.mjs'
import { bundlePages } from './pages.mjs'
import { publicTypes } from './public-types.mjs'

/** These are started by path. All bundles land in one folder, so such a program lies beside its starter, as in lib/. */
const programs = {
  cli: 'lib/frontends/cli/main.ts',
  'peer-process': 'lib/frontends/cli/demo/peer-process.ts',
  'skein-thread': 'lib/peer/thread/skein-thread.ts',
}

/** These programs are one file each. */
const standalone = [
  // Every node runs it. It needs a sixth of the code in the chunks that it would share with the peer.
  'lib/runtime/ingress/skein-proxy.ts',
  // It starts beside the demo's first peer, and needs one function of the demo.
  'lib/frontends/cli/demo/janitor.ts',
  // It runs in a container that sees no package.
  'lib/runtime/files/mirror/skein-mover.ts',
  // It starts twice for every stage of a student's Raft, and must not split the chunks that peers load.
  'lib/lab/grader/skein-grader.ts',
]

/** Needs the declarations that tsc wrote to dist/lib/. */
export async function bundle(root) {
  const out = join(root, 'dist', 'npm')
  rmSync(out, { recursive: true, force: true })
  const entries = publishedEntries(root)
  const inputs = { ...entries, ...programs }
  const files = await bundleModules(root, inputs, { dir: out, chunkFileNames: chunkFileName, codeSplitting: fewChunks(root) })
  chmodSync(join(out, 'cli.js'), 0o755)
  for (const file of standalone) files.push(...(await bundleModules(root, file, { dir: out, codeSplitting: false })))
  copyLicences(files, out)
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

/** Copies the licence of each package that one of the bundled `files` belongs to. */
function copyLicences(files, out) {
  for (const dir of new Set(files.flatMap((file) => /^[^\0]*node_modules[\\/](?:@[^\\/]+[\\/])?[^\\/]+/.exec(file) ?? []))) {
    const { name, version, license, author } = JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8'))
    const target = join(out, `${name.replace('@', '').replace('/', '-')}.LICENSE`)
    const file = readdirSync(dir).find((each) => /^licen[cs]e/i.test(each))
    if (file !== undefined) copyFileSync(join(dir, file), target)
    else writeFileSync(target, `${name} ${version}, by ${author?.name ?? author}, is published under the ${license} licence.\n`)
  }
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
