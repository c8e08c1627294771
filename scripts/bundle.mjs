// Makes the published package: lib/ as a few files in dist/npm/, with the types that its entries refer to.
// Importing fifty files instead of hundreds halves the cost of a start.
// Also bundles the programs that benchmarks start by the hundred.
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { build, transform } from 'esbuild'
import { bundleCommonJs } from './commonjs.mjs'
import { fewChunks } from './few-chunks.mjs'
import { bundlePages } from './pages.mjs'

/** Entries by file name. All land in one folder, so a program that is started by path lies beside its starter, as in lib/. */
const entries = {
  index: 'lib/index.ts',
  raft: 'lib/raft/index.ts',
  'raft-core': 'lib/raft/core/index.ts',
  drivers: 'lib/runtime/drivers/index.ts',
  compose: 'lib/features/stacks/compose/index.ts',
  'docker-api': 'lib/frontends/docker-api/index.ts',
  kubernetes: 'lib/runtime/drivers/kubernetes/index.ts',
  queue: 'lib/features/queues/index.ts',
  cache: 'lib/features/cache/index.ts',
  keyv: 'lib/features/cache/keyv.ts',
  'node-cron': 'lib/features/coordination/node-cron.ts',
  'socket-io': 'lib/frontends/adapters/socket-io/index.ts',
  'express-session': 'lib/frontends/adapters/express-session.ts',
  'fastify-session': 'lib/frontends/adapters/fastify-session.ts',
  'express-rate-limit': 'lib/frontends/adapters/express-rate-limit.ts',
  servers: 'lib/frontends/servers/index.ts',
  sim: 'lib/lab/sim/index.ts',
  testing: 'lib/lab/testing/index.ts',
  cli: 'lib/frontends/cli/main.ts',
  'peer-process': 'lib/frontends/cli/demo/peer-process.ts',
  'skein-proxy': 'lib/runtime/ingress/skein-proxy.ts',
  'skein-thread': 'lib/peer/thread/skein-thread.ts',
  janitor: 'lib/frontends/cli/demo/janitor.ts',
}
const programs = new Set(['cli', 'peer-process', 'skein-proxy', 'skein-thread', 'janitor'])
const libraries = Object.keys(entries).filter((name) => !programs.has(name))

/**
 * CommonJS packages, and how their used parts are exported. `require` bypasses Node's module loader and saves a quarter of the
 * time of importing skein. Bundlers take the packages themselves, through `imports` in package.json.
 */
const required = {
  ws: 'export const { WebSocket, WebSocketServer } =',
  debug: 'export default',
  commander: 'export const { Argument, Command, CommanderError, InvalidArgumentError, Option } =',
  picocolors: 'export default',
}

/** Packages that install 5.5 MB, of which skein uses a tenth. No public type may refer to them: a schema needs `@internal`. */
const bundled = {
  aws4fetch: { module: 'dist/aws4fetch.esm.mjs', licence: 'LICENSE' },
  croner: { module: 'dist/croner.js', licence: 'LICENSE' },
  msgpackr: { module: 'index.js', licence: 'LICENSE' },
  valibot: { module: 'dist/index.mjs', licence: 'LICENSE.md' },
  yaml: { module: 'browser/index.js', licence: 'LICENSE' },
}

/** Needs the declarations that tsc wrote to dist/lib/. */
export async function bundle(root) {
  const out = join(root, 'dist', 'npm')
  rmSync(out, { recursive: true, force: true })
  const published = { entryPoints: entries, splitting: true, outdir: out, chunkNames: '[name]-[hash]', minifySyntax: true }
  await build({ ...common(root), ...published, plugins: [fewChunks, withoutComments, requiring, bundling] })
  // It runs in a container that sees no package.
  await build({ ...common(root), entryPoints: ['lib/runtime/files/mirror/skein-mover.ts'], outdir: out })
  // It starts twice for every stage of a student's Raft, and must not split the chunks that peers load.
  await build({ ...common(root), entryPoints: ['lib/lab/grader/skein-grader.ts'], outdir: out })
  dropBareImports(out)
  for (const [name, { licence }] of Object.entries(bundled))
    copyFileSync(join(root, 'node_modules', name, licence), join(out, `${name}.${licence}`))
  for (const [name, exported] of Object.entries(required))
    writeFileSync(
      join(out, `${name}.js`),
      `import { createRequire } from 'node:module'\n${exported} createRequire(import.meta.url)('${name}')\n` +
        "export const traced = () => import('./traced.cjs')\n",
    )
  await Promise.all([bundlePages(root), bundleCommonJs(root, out, libraries)])
  writeFileSync(join(out, 'traced.cjs'), tracedFiles(out))
  const members = join(root, 'dist', 'bench', 'overlay')
  for (const name of readdirSync(members)) if (name.endsWith('.cache')) rmSync(join(members, name))
  // Code that is loaded from V8's code cache cannot use `import()`.
  const supported = { 'dynamic-import': false }
  const logOverride = { 'empty-import-meta': 'silent' } // only the dashboard needs it, and these programs serve none
  const app = { format: 'iife', packages: 'bundle', external: ['classic-level'], minify: true, supported, logOverride }
  for (const [name, file] of Object.entries({ member: 'member.bundle', 'idle-peers': 'idle-peers.bundle', start: 'start' }))
    await build({ ...common(root), ...app, entryPoints: [`bench/overlay/${name}.ts`], outfile: join(members, `${file}.cjs`) })
  // Tests restart these often, and chaos times that. The hundreds of files in dist/lib/ would make it much slower than for the package.
  const restarted = {
    entryPoints: ['test/chaos/peer-process.ts', 'test/features/coordination/peer-process.ts'],
    outdir: join(root, 'dist', 'test'),
    entryNames: '[dir]/[name].bundle',
  }
  await build({ ...common(root), ...restarted, plugins: [withoutComments, bundling] })
  const thread = {
    entryPoints: ['test/features/coordination/faulty-network.ts'],
    outfile: join(root, 'dist/test/features/coordination', 'skein-thread.js'),
  }
  await build({ ...common(root), ...thread, plugins: [withoutComments, bundling] })
  const types = join(out, 'types')
  const copied = new Set()
  // An ES module may import CommonJS types, but under `node16` not the reverse. Two sets would make each class two types.
  for (const name of libraries) {
    const module = entries[name].replace(/\.ts$/, '')
    copyTypes(join(root, 'dist', `${module}.d.ts`))
    writeFileSync(join(types, `${relative('lib', module)}.d.mts`), `export * from './${basename(module)}.js'\n`)
  }
  writeFileSync(join(types, 'package.json'), '{ "type": "commonjs" }\n')

  /** Copies a declaration file and every file that it refers to. */
  function copyTypes(file) {
    if (copied.has(file)) return
    copied.add(file)
    const target = join(types, relative(join(root, 'dist', 'lib'), file))
    mkdirSync(dirname(target), { recursive: true })
    copyFileSync(file, target)
    for (const [, path] of readFileSync(file, 'utf8').matchAll(/\b(?:from|import)\s*\(?['"](\.[^'"]+)\.js['"]/g))
      copyTypes(join(dirname(file), `${path}.d.ts`))
  }
}

/**
 * Names what skein loads by a computed path, in the forms that file tracers such as @vercel/nft understand. They reach this list
 * through the wrappers of `required`. Bundlers skip those wrappers, so they copy no program into an app's bundle.
 */
function tracedFiles(out) {
  const files = readdirSync(out)
  const programs = files.filter((file) => /^skein-.*\.js$/.test(file)).map((file) => `./${file}`)
  const scripts = readdirSync(join(out, 'dashboard')).map((file) => `dashboard/${file}`)
  return [
    '// Never loaded. It shows file tracers what skein needs at run time.',
    "const fs = require('fs')",
    "const path = require('path')",
    ...Object.keys(required).map((name) => `require('${name}')`),
    ...[...programs, 'bcryptjs', 'apache-md5'].map((name) => `import('${name}')`),
    "try { require('acme-client') } catch {}",
    ...[...files.filter((file) => file.endsWith('.html')), ...scripts].map(
      (file) => `fs.readFileSync(path.join(__dirname, '${file}'))`,
    ),
    '',
  ].join('\n')
}

/**
 * esbuild imports every reachable chunk for its side effects. skein's modules have none, and each import slows down a start.
 * The lines stay, empty, so that source maps still fit.
 */
function dropBareImports(out) {
  for (const name of readdirSync(out).filter((each) => each.endsWith('.js'))) {
    const file = join(out, name)
    writeFileSync(file, readFileSync(file, 'utf8').replace(/^import "\.\/chunk-\w+\.js";$/gm, ''))
  }
}

function common(root) {
  return {
    absWorkingDir: root,
    bundle: true,
    format: 'esm',
    platform: 'node',
    target: 'node20',
    packages: 'external',
    sourcemap: true,
    logLevel: 'warning',
    plugins: [withoutComments],
  }
}

const bundling = {
  name: 'bundling',
  setup({ onResolve }) {
    onResolve({ filter: new RegExp(`^(${Object.keys(bundled).join('|')})(/|$)`) }, ({ path }) => {
      const [name] = path.split('/')
      return { path: join(import.meta.dirname, '..', 'node_modules', name, bundled[name].module), sideEffects: false }
    })
  },
}

const requiring = {
  name: 'requiring',
  setup({ onResolve }) {
    onResolve({ filter: new RegExp(`^(${Object.keys(required).join('|')})$`) }, ({ path }) => ({
      path: `#${path}`,
      external: true,
    }))
  },
}

/** By path, each source without its comments. Most are in several bundles. */
const bare = new Map()

/** esbuild keeps comments inside classes. They would be a twelfth of the package, and the declarations have them already. */
const withoutComments = {
  name: 'without comments',
  setup({ onLoad }) {
    // Dropping white space drops the comments too, and the bundle is indented again.
    const options = {
      loader: 'ts',
      minifyWhitespace: true,
      sourcemap: 'inline',
      tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
    }
    onLoad({ filter: /\.ts$/, namespace: 'file' }, async ({ path }) => {
      if (!bare.has(path)) bare.set(path, await transform(explainingImports(path), { ...options, sourcefile: basename(path) }))
      return { contents: bare.get(path).code, loader: 'js' }
    })
  },
}

/** Makes an `import()` of a file that an upgrade has removed ask for a restart. The lines keep their numbers. */
function explainingImports(path) {
  const source = readFileSync(path, 'utf8')
  // A script in a string may hold an `import()` too, but it names no source beside this one.
  const changed = source.replace(/(?<!typeof )\bimport\('(\.[^']+)\.js'\)(?!\.[A-Z])/g, (call, file) =>
    existsSync(join(dirname(path), `${file}.ts`)) ? `${call}.catch(explainFailedImport)` : call,
  )
  const explainer = JSON.stringify(join(import.meta.dirname, '..', 'lib', 'base', 'installation.ts'))
  return changed === source ? source : `${changed}\nimport { explainFailedImport } from ${explainer}`
}
