// An esbuild plugin that keeps the published package in few files.
// esbuild makes one chunk for each set of entries that share a module. With every `import()` as an entry, a peer would load a
// hundred files, and Node takes about a millisecond for each.
import { relative, resolve } from 'node:path'

/** The starts that must be quick, and the entries that are used without a peer. Only these decide how shared code is cut. */
const deciding = [
  'lib/frontends/cli/run.ts',
  'lib/frontends/cli/system.ts',
  'lib/frontends/cli/all-commands.ts',
  'lib/peer/peer.ts',
  'lib/peer/manager-part.ts',
  'lib/peer/client/connect.ts',
  'lib/runtime/ingress/proxy/node-proxy.ts',
  'lib/runtime/drivers/index.ts',
  'lib/features/stacks/compose/index.ts',
  'lib/frontends/docker-api/index.ts',
  'lib/runtime/drivers/kubernetes/index.ts',
  'lib/raft/index.ts',
  'lib/raft/core/index.ts',
  'lib/lab/sim/index.ts',
  'lib/frontends/adapters/socket-io/index.ts',
  // Keeps the adapters' shared code out of the chunk that imports the optional socket.io-adapter.
  'lib/frontends/adapters/express-rate-limit.ts',
]
/** Programs export nothing, so they are bundled as they are. */
const programs = [
  'lib/frontends/cli/main.ts',
  'lib/runtime/ingress/skein-proxy.ts',
  'lib/frontends/cli/demo/peer-process.ts',
  'lib/frontends/cli/demo/janitor.ts',
]

/** Every other entry is made to reach all deciding modules, so it splits none of their chunks. `dropBareImports` undoes that. */
export const fewChunks = {
  name: 'few chunks',
  setup({ onResolve, onLoad, initialOptions }) {
    const root = initialOptions.absWorkingDir
    initialOptions.logOverride = { ...initialOptions.logOverride, 'ignored-bare-import': 'silent' }
    onResolve({ filter: /^(\.|lib\/)/ }, ({ kind, path, resolveDir }) => {
      if (kind !== 'entry-point' && kind !== 'dynamic-import') return undefined
      const file = relative(root, resolve(resolveDir, path)).replaceAll('\\', '/').replace(/\.js$/, '.ts')
      return deciding.includes(file) || programs.includes(file) ? undefined : { path: file, namespace: 'entry' }
    })
    onLoad({ filter: /./, namespace: 'entry' }, ({ path }) => ({
      contents: [`export * from './${path}'`, ...deciding.map((each) => `import './${each}'`)].join('\n'),
      resolveDir: root,
    }))
  },
}
