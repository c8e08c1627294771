// Says which test files belong to which suite, and how each file uses the machine. A name is a path below test/, or its beginning.

/** Suites that `npm test` leaves out. `system` needs more than Node; the others test the tests, the benchmarks or the prose. */
const separate = {
  system: ['system/', 'drill/drill'],
  mutants: ['raft/mutants', 'sim/mutants', 'grader/mutants'],
  bench: ['bench/'],
  prose: ['prose', 'raft/readme', 'overlay/readme'],
}

/** Files that mostly wait for timers, processes, networks, engines or browsers. */
const waiting = [
  'chaos/',
  'cli/',
  'cluster/',
  'drill/drill',
  'drivers/',
  'examples/',
  'overlay/datagram/',
  'overlay/transport/',
  'peer/membership/live-membership',
  'scripts/',
  'raft/lease',
  'raft/runner/raft-runner',
  'raft/runner/snapshots/snapshots',
  'raft/stalls',
  'raft/wal/inspect',
  'system/',
  'tutorials/',
  'raft/autopilot/',
]

/** The files of each of these folders share a process, as the pure files of every folder do. */
const batched = ['cli/', 'drivers/docker/', 'overlay/datagram/', 'overlay/gossip/', 'overlay/swim/', 'peer/discovery/']

/** These files share a process, and so an engine. The others stop, fill or configure theirs, or need several. */
const onOneEngine = ['system/compose', 'system/docker-contract', 'system/docker-health', 'system/http-containers']

/** Files that compute, but use real disks, timers, processes or the repository. */
const impure = [
  'architecture',
  'docs',
  'package',
  'manager/damaged-database',
  'peer/app-events',
  'raft/hard-times',
  'raft/lost-state',
  'raft/membership-races',
  'raft/raft',
  'raft/runner/chaos',
  'raft/runner/elections/ticker',
  'raft/runner/metrics',
  'raft/wal/fire',
  'raft/wal/real-disk',
  'storage/storage',
]

/** Seeded simulations and fuzzing that take several seconds a file. */
const simulations = [
  'compose/budget',
  'coordination/chaos',
  'dispatcher/leader-change',
  'dispatcher/registration-limit',
  'drill/simulated',
  'fuzz/',
  'grader/',
  'orchestrator/rollout/simulation',
  'overlay/gossip/attack',
  'overlay/gossip/field-bugs',
  'overlay/gossip/large',
  'overlay/swim/attack',
  'overlay/swim/field-',
  'overlay/swim/news',
  'overlay/swim/storms',
  'overlay/swim/swim-runner',
  'overlay/swim/targets',
  'peer/discovery/network-gossip',
  'peer/keys/certificate-renewal',
  'peer/membership/peer-membership',
  'sim/',
]

/** These files start first, so that no processor waits for one of them at the end. */
export const longest = [
  'system/shop-tutorial',
  'system/namespaces',
  'system/names-containers',
  'system/voting-app',
  'system/packets',
  'system/one-engine',
  'system/image-pins',
  'system/docker-data',
  'system/images',
  'system/docker-containers',
  'system/names-hosts',
  'system/docker-networks',
  'system/overlay-namespaces',
  'system/container-host',
  'system/docker-outages',
  'system/dashboard',
  'system/chaos',
  'cluster/upgrade',
  'cluster/coordination-chaos',
  'cluster/rollouts',
  'cluster/deployments',
  'cluster/stack-scripts',
  'cluster/renewal',
  'cluster/security',
  'cluster/scripts',
  'cluster/lost-state',
  'cluster/in-memory',
  'cluster/network-faults',
  'cluster/ports',
  'cluster/demo',
  'cluster/roles',
  'cluster/suspended',
  'cli/*',
  'drill/simulated/seeds-2',
  'drill/simulated/seeds-3',
  'drill/simulated/seeds-4',
  'drill/simulated/seeds-5',
  'sim/raft-more-seeds',
  'drill/simulated/seeds-1',
  'overlay/swim/*',
  'overlay/gossip/*',
  'dispatcher/leader-change',
  'drill/simulated',
]

/** These files wait too, but keep many processes or a stream of calls busy, so each takes the room of two. */
export const crowded = [
  'cluster/busy-app',
  'cluster/coordination-chaos',
  'cluster/demo',
  'cluster/old-managers',
  'cluster/rollouts',
  'cluster/second-release',
  'cluster/secrets',
  'cluster/upgrade',
  'system/chaos',
]

/** The tests of images, builds and names. They depend on the engine's version and on its image store. */
export const onEachEngine = [
  'system/builds',
  'system/docker-files',
  'system/image-pins',
  'system/images',
  'system/names-containers',
  'system/names-hosts',
  'system/travel',
]

/** These files run on other versions of Node too, as the pure ones do. They depend on Node's native handles and its HTTP/2. */
export const onEachNode = ['cluster/http2', 'cluster/kept-proxy']

/** These files judge times on a whole cluster, so nothing runs beside them. They run last. */
export const solitary = ['drill/drill', 'system/one-kubernetes']

/** The later seeds of the two longest simulations. They alone would take half of the time of `npm test`, so they need `--all-seeds`. */
export const moreSeeds = ['sim/raft-more-seeds', ...[2, 3, 4, 5].map((part) => `drill/simulated/seeds-${part}`)]

export const suites = ['main', 'quick', ...Object.keys(separate)]

export function isInSuite(suite, name) {
  if (suite in separate) return isAmong(separate[suite], name)
  if (isAmong(Object.values(separate).flat(), name)) return false
  return suite === 'main' || !isAmong([...waiting, ...impure, ...simulations], name)
}

/** The name of the process that runs this file. Loading tap and lib/ costs a second, which is more than most files take. */
export function batchOf(name) {
  if (onOneEngine.includes(name)) return 'system/one-engine'
  if (name.startsWith('system/kubernetes-')) return 'system/one-kubernetes'
  const folder = batched.find((start) => name.startsWith(start))
  if (folder !== undefined) return `${folder}*`
  return isInSuite('quick', name) && name.includes('/') ? `${name.split('/')[0]}/*` : name
}

export function kindOf(name) {
  return isAmong(waiting, name) ? 'waits' : 'computes'
}

function isAmong(beginnings, name) {
  return beginnings.some((start) => name.startsWith(start))
}
