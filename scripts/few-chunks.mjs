// Keeps the published package in few files.
// A bundler makes one chunk for each set of entries that share a module. With every `import()` as an entry, a peer would load a
// hundred files, and Node takes about a millisecond for each.
import { join } from 'node:path'

/** The starts that must be quick, and the entries that are used without a peer. Only these decide how shared code is cut. */
const deciding = [
  'lib/frontends/cli/run.ts',
  'lib/frontends/cli/system.ts',
  'lib/frontends/cli/commands/up.ts',
  'lib/frontends/cli/commands/demo.ts',
  'lib/frontends/cli/demo.ts',
  'lib/frontends/cli/all-commands.ts',
  'lib/index.ts',
  'lib/peer/peer.ts',
  'lib/peer/manager-part.ts',
  'lib/peer/client/connect.ts',
  'lib/runtime/ingress/proxy/node-proxy.ts',
  'lib/entries/drivers.ts',
  'lib/entries/compose.ts',
  'lib/entries/docker-api.ts',
  'lib/entries/servers.ts',
  'lib/entries/kubernetes.ts',
  'lib/entries/raft.ts',
  'lib/entries/raft-core.ts',
  'lib/entries/sim.ts',
  'lib/entries/socket-io.ts',
  // Keeps the adapters' shared code out of the chunk that imports the optional socket.io-adapter.
  'lib/entries/express-rate-limit.ts',
]

/** Rolldown's `codeSplitting`: modules share a chunk if the same deciding modules import them. Rolldown cuts the rest. */
export function fewChunks(root) {
  let importers
  function name(id, graph) {
    importers ??= findImporters(root, graph)
    return importers.has(id) ? `shared-${importers.get(id).join('-')}` : null
  }
  return { includeDependenciesRecursively: false, groups: [{ name, debugName: 'shared' }] }
}

export function chunkFileName({ name }) {
  return name.startsWith('shared-') ? 'chunk-[hash].js' : '[name]-[hash].js'
}

/** Maps each module to the numbers of the deciding modules that import it, directly or not. */
function findImporters(root, graph) {
  const importers = new Map()
  for (const [number, file] of deciding.entries()) {
    if (graph.getModuleInfo(join(root, file)) === null) throw new Error(`few-chunks.mjs names ${file}, which is not bundled`)
    const reached = new Set([join(root, file)])
    for (const id of reached) {
      importers.set(id, [...(importers.get(id) ?? []), number])
      for (const imported of graph.getModuleInfo(id)?.importedIds ?? []) reached.add(imported)
    }
  }
  return importers
}
