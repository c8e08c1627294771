// Bundles the programs that tests and benchmarks start by the hundred. The many files of dist/lib/ would make each start slow.
import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import { bundleModules } from './es-modules.mjs'

/** Sources by the file that they become, below dist/test/. */
const ofTests = {
  'cluster/chaos/peer-process.bundle.js': 'test/cluster/chaos/peer-process.ts',
  'cluster/features/coordination/peer-process.bundle.js': 'test/cluster/features/coordination/peer-process.ts',
  'cluster/features/coordination/skein-thread.js': 'test/cluster/features/coordination/faulty-network.ts',
}

/** The same below dist/bench/overlay/. */
const ofBenchmarks = {
  'member.bundle.cjs': 'bench/overlay/member.ts',
  'idle-peers.bundle.cjs': 'bench/overlay/idle-peers.ts',
  'start.cjs': 'bench/overlay/start.ts',
}

export async function bundleTestPrograms(root) {
  const dir = join(root, 'dist', 'bench', 'overlay')
  for (const name of readdirSync(dir)) if (name.endsWith('.cache')) rmSync(join(dir, name))
  await Promise.all([
    ...Object.entries(ofTests).map(([file, source]) =>
      bundleModules(root, source, { file: join(root, 'dist', 'test', file), codeSplitting: false }),
    ),
    ...Object.entries(ofBenchmarks).map(([file, source]) => bundleScript(join(root, source), join(dir, file))),
  ])
}

async function bundleScript(source, outfile) {
  await build({
    entryPoints: [source],
    outfile,
    bundle: true,
    format: 'iife',
    platform: 'node',
    target: 'node26',
    external: ['classic-level'],
    minify: true,
    sourcemap: true,
    // Code that is loaded from V8's code cache cannot use `import()`.
    supported: { 'dynamic-import': false },
    logLevel: 'warning',
    // Only the dashboard needs it, and these programs serve none.
    logOverride: { 'empty-import-meta': 'silent' },
  })
}
