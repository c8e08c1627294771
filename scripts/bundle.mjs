// Makes the published package: lib/ as a few files in dist/npm/, with the types that its entries refer to.
// Importing fifty files instead of hundreds halves the cost of a start.
import { chmodSync, copyFileSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { bundleCommonJs } from './commonjs.mjs'
import { bundled, bundleModules, required } from './es-modules.mjs'
import { chunkFileName, fewChunks } from './few-chunks.mjs'
import { bundlePages } from './pages.mjs'
import { publicTypes } from './public-types.mjs'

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
  'skein-thread': 'lib/peer/thread/skein-thread.ts',
}
const programs = new Set(['cli', 'peer-process', 'skein-thread'])
const libraries = Object.keys(entries).filter((name) => !programs.has(name))

/** Needs the declarations that tsc wrote to dist/lib/. */
export async function bundle(root) {
  const out = join(root, 'dist', 'npm')
  rmSync(out, { recursive: true, force: true })
  await bundleModules(root, entries, { dir: out, chunkFileNames: chunkFileName, codeSplitting: fewChunks(root) })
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
  await Promise.all([bundlePages(root), bundleCommonJs(root, out, libraries)])
  writeFileSync(join(out, 'traced.cjs'), tracedFiles(out))
  const types = join(out, 'types')
  const modules = libraries.map((name) => relative('lib', entries[name]).replace(/\.ts$/, ''))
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
