// Says which test files belong to which suite, and which share a process. A name is a path below test/, or its beginning.

/** `main` is `npm test`, and `process` the rest that needs only Node. `system` needs root or other programs. */
export const tiers = ['main', 'process', 'system']

/** The later nine tenths of the two longest simulations' seeds. */
export const moreSeeds = ['lab/sim/raft-more-seeds', ...[2, 3, 4, 5].map((part) => `drill/simulated/seeds-${part}`)]

const mutants = [
  'raft/mutants',
  'lab/sim/mutants',
  'lab/grader/mutants',
  'pairs/mutants/',
  'app-deploys/mutants/',
  'model-check/mutants',
]

const restoreKills = ['source', 'target', 'leader'].map((victim) => `system/restore-kills/all-${victim}`)

/** Expensive files that run only before a release. Each comment names what covers the same feature in CI. */
const coveredInCi = [
  'drill/drill', // system/rebuild/shop and drill/simulated
  'system/shop-tutorial', // system/rebuild/shop and tutorials/pages
  'system/kubernetes-app', // system/kubernetes-driver and app-deploys
  'system/voting-app', // system/engine/builds and system/engine/travel
  'system/kubernetes-service', // system/kubernetes-driver
  'system/kubernetes-export', // system/kubernetes-driver and frontends/kubernetes
  'system/engine/task-data', // task-data/sample and system/engine/docker-data
  'lab/sim/faults', // lab/sim/raft
  'system/traffic/black-friday', // cluster/traffic/autoscale
  'cluster/second-release', // cluster/mixed-releases and cluster/old-managers
  'cluster/apps/coordination-chaos', // cluster/apps/coordination and features/coordination/chaos
  'cluster/apps/blocking-jobs', // features/queues/hand-back and virtual/work-endings
  'features/coordination/chaos-schedules-mutants', // features/coordination/chaos-schedules
  'cluster/apps/session-redirects', // cluster/apps/adapters
  'cluster/calls/callers', // virtual/calls
  'cluster/misspelt-options/', // base/unknown-options
  'cluster/apps/cache', // virtual/cache and cluster/apps/keyv
  'cluster/apps/adapters-oldest', // cluster/apps/adapters
  'protocol/store/replay-in-memory', // protocol/store/replay
  'virtual/advised-retries', // virtual/request-ids and raft/mistakes
  'virtual/custom-drivers', // virtual/callbacks/cases
  'virtual/callbacks/all', // virtual/callbacks/sample
  'virtual/rolling-deploys-all', // virtual/rolling-deploys
  'virtual/elections', // features/problems/failovers
  'virtual/stack-nodes', // virtual/compose-mode
  'virtual/absent-nodes', // virtual/returning and peer/keys/certificate-renewal
  'virtual/hung-disk', // pairs/played
  'virtual/short-runs', // pairs/played
  'virtual/cancelled-migrations', // model-check/releases/shallow and model-check/shallow
  'virtual/long-migrations', // model-check/releases/shallow and virtual/release-verdicts
  'virtual/stopped-services', // virtual/stopped-stacks
  'virtual/machine-deploys', // virtual/app-deploys
  'virtual/work-endings-all', // virtual/work-endings and features/queues/hand-back
  'virtual/data-warnings', // control/orchestrator/volumes/copies and features/backup/off-site/retention
  'deploys/rollbacks', // virtual/intended-changes and deploys/endings
  'virtual/bug-report', // cluster/insight/bug-report
  'cluster/distance', // virtual/distance
  'system/traffic/git-push', // cluster/traffic/route-options
  'cluster/roles-kill', // cluster/roles
  'control/dispatcher/leader-change', // cluster/leader-change
  'overlay/gossip/large', // overlay/gossip/comparison
  'cluster/services/deployments', // cluster/founding
  'drill/simulated/seeds-1', // drill/simulated and pairs/played
  'system/engine/docker-stack', // system/engine/docker-tools and system/engine/compose
  'system/chaos', // cluster/kill-all and cluster/leader-change
  'system/traffic/persistent-proxy', // cluster/traffic/persistent-proxy
  'system/engine/exec-kills', // system/engine/docker-containers and system/engine/docker-health
  'system/engine/image-pins', // system/engine/images and features/images/pins
  'system/engine/outside-events', // system/engine/travel and system/engine/docker-containers
  'system/engine/unobserved', // virtual/unobserved and pairs/played
  'system/overlay-namespaces', // system/packets
  'overlay/swim/targets', // overlay/swim/field-decisions
  'overlay/gossip/field-bugs', // overlay/gossip/gossip and overlay/gossip/comparison
  'overlay/swim/field-lifetimes', // overlay/swim/field-decisions
  'virtual/backup-schedule', // features/backup/off-site/runs and cluster/off-site/commands
  'lab/grader/stage', // lab/grader/course and frontends/cli/lab-check
  'virtual/remedies', // virtual/remedy-table and frontends/cli/printed-commands
  'cluster/insight/remedies', // the same
  'cluster/services/first-commands', // virtual/first-commands and runtime/drivers/process
  'cluster/in-memory', // cluster/roles and virtual/managers
]

/** The suites that name their files. */
const named = {
  system: ['system/', 'drill/drill'],
  mutants,
  bench: ['bench/'],
  prose: ['prose', 'raft/readme', 'overlay/readme'],
  release: [
    ...moreSeeds,
    ...mutants,
    ...coveredInCi,
    'app-deploys/more-seeds',
    'pairs/all/',
    'model-check/deep/',
    'task-data/all',
    'soak/',
    'scripts/results',
    'toolchains/',
    'deploys/more-seeds',
    'features/stacks/compose/readings/generated',
    'virtual/readings-all',
    'system/chores/',
    'system/compose-mode/',
    'system/dashboard-many-logs',
    'system/dashboard-pages',
    'system/dashboard-queues',
    'system/docs-site',
    'system/frozen-disk',
    'system/reports-example',
    'system/rooms-example',
    'examples/rooms-stop',
    'system/bullmq/',
    'system/routed/device',
    'system/routed/etcd',
    'system/routed/faults',
    'system/routed/mtu',
    'system/routed/patroni',
    'system/swarm',
    'system/server-upgrade/',
    'system/servers/long-',
    'system/platforms/',
    'system/rebuild/databases',
    'system/rebuild/faults',
    'system/rebuild/servers',
    'system/engine/firewall',
    'system/engine/off-site',
    'system/engine/removed-node',
    'system/traffic/vite-shop',
    'system/dashboard-stop',
    'virtual/deploy-warnings',
    'virtual/stopped-services',
    'virtual/stopped-stacks',
    'virtual/long-migrations',
    'virtual/years',
    'virtual/future-certificates',
    'cluster/demo-live',
    'cluster/upgrade',
    'cluster/traffic/old-proxy',
    'cluster/traffic/old-tunnel',
    'cluster/app-deploys/',
    'system/kubernetes-rollout',
    'cluster/thread/chaos-all',
    ...restoreKills,
  ],
}

/** `quick` is the pure part of `main`. */
export const suites = [...new Set([...tiers, 'quick', ...Object.keys(named)])]

/** Files that use real timers, processes, sockets, disks or the repository. */
const impure = [
  'architecture',
  'base/async/leaks',
  'chaos/',
  'frontends/cli/',
  'features/backup/leader/script-risks',
  'features/stacks/compose/readings/',
  'frontends/servers/node-check',
  'frontends/servers/tarball',
  'cluster/',
  'docs',
  'runtime/drivers/',
  'examples/',
  'control/manager/damaged-database',
  'message-matching',
  'optional-options',
  'overlay/datagram/',
  'overlay/transport/',
  'package',
  'peer/app-events',
  'peer/membership/live-membership',
  'protocol/store/addresses/',
  'protocol/store/replay',
  'public-api',
  'raft/autopilot/',
  'raft/hard-times',
  'raft/lease',
  'raft/lost-state',
  'raft/membership-races',
  'raft/mistakes',
  'raft/raft',
  'raft/runner/chaos',
  'raft/runner/elections/ticker',
  'raft/runner/metrics',
  'raft/runner/raft-runner',
  'raft/runner/snapshots/snapshots',
  'raft/stalls',
  'raft/wal/fire',
  'raft/wal/inspect',
  'raft/wal/real-disk',
  'runtime/ingress/heap-flags',
  'scripts/',
  'base/storage/storage',
  'base/storage/write-queue',
  'support/',
  'toolchains/',
  'tutorials/',
]

/** Seeded simulations, properties and fuzzing that take several seconds a file. */
const simulations = [
  'app-deploys/',
  'features/stacks/compose/source/budget',
  'features/cache/simulation',
  'features/backup/off-site/runs',
  'frontends/docker-api/promises',
  'features/coordination/chaos',
  'deploys/',
  'control/dispatcher/leader-change',
  'control/dispatcher/registration-limit',
  'drill/simulated',
  'fuzz/',
  'lab/grader/',
  'model-check/',
  'control/orchestrator/converges',
  'control/orchestrator/finds-node',
  'control/orchestrator/shrink',
  'control/orchestrator/rollout/simulation',
  'overlay/gossip/attack',
  'overlay/gossip/comparison',
  'overlay/gossip/field-bugs',
  'overlay/gossip/large',
  'overlay/swim/attack',
  'overlay/swim/field-',
  'overlay/swim/dissemination',
  'overlay/swim/storms',
  'overlay/swim/swim-runner',
  'overlay/swim/sync-budget',
  'overlay/swim/targets',
  'pairs/checkers',
  'pairs/played',
  'routed/simulation',
  'task-data/sample',
  'peer/discovery/network-gossip',
  'peer/keys/certificate-renewal',
  'peer/membership/peer-membership',
  'lab/sim/',
]

/** Pure files that take two seconds or more, and whose feature has other tests in `npm test`. They run in `test:process`. */
const slowPure = [
  'control/dispatcher/served-routes',
  'control/manager/api/longest-node-list',
  'control/orchestrator/job-history',
  'control/orchestrator/returning',
  'control/orchestrator/rollout/port-probe',
  'control/orchestrator/rollout/restored-spec',
  'control/orchestrator/unobserved-stops',
  'features/backup/client',
  'features/kv/put-runs',
  'features/problems/endings',
  'features/queues/tables',
  'features/rebuild/placement',
  'lab/raft-lab/lab-timeline',
  'overlay/gossip/convergence',
  'overlay/swim/swim-codec',
  'pairs/table',
  'protocol/store/node-bounds',
  'raft/core/entry-pages',
  'raft/runner/elections/idle-pace',
  'raft/runner/snapshots/piece-protocol',
  'routed/rollouts',
  'scheduler/fair-queue',
  'scheduler/spread',
  'scheduler/volumes',
  'task-data/again',
  'task-data/stopped',
]

/** The tests of whole clusters that `npm test` runs: real peers that lose their leader or serve routes, and a sample in virtual time. */
const smoke = [
  'cluster/leader-change',
  'cluster/traffic/http',
  'virtual/access-keys',
  'virtual/app-warnings',
  'virtual/blobs',
  'virtual/cluster',
  'virtual/failing-controller',
  'virtual/fencing',
  'virtual/job-schedules',
  'virtual/kv-list',
  'virtual/managers',
  'virtual/namespace-policy',
  'virtual/purge',
  'virtual/queues',
  'virtual/read-then-watch',
  'virtual/reasons',
  'virtual/rebuild',
  'virtual/release-results',
  'virtual/routed-stacks',
  'virtual/server-removal',
  'virtual/stack-runs',
  'virtual/task-why',
]

/** The files of each of these folders share a process. */
const batched = [
  'frontends/cli/',
  'features/stacks/compose/readings/',
  'runtime/drivers/docker/',
  'overlay/datagram/',
  'overlay/gossip/',
  'overlay/swim/',
  'overlay/transport/',
  'peer/discovery/',
  'virtual/',
]

/** The pure files share a few processes, by the first letters of their names. */
const pureBatches = ['a-c', 'd-f', 'g-o', 'p-q', 'r-z']

/** These files share a process, and so its engines. The others stop, fill or configure their engines or their hosts. */
const onSharedEngines = [
  'system/engine/compose',
  'system/engine/docker-containers',
  'system/engine/docker-contract',
  'system/engine/docker-files',
  'system/engine/docker-health',
  'system/engine/docker-logs',
  'system/engine/version',
  'system/traffic/http-containers',
  'system/packed',
  'system/traffic/ports-machines',
  'system/quick-start-container',
]

/** The container tests: the files that start Docker engines through test/support/engine.ts. */
const containerTests = [
  'system/compose-mode/',
  'system/container-host',
  'system/engine/',
  'system/namespaces',
  'system/packed',
  'system/platforms/windows',
  'system/quick-start-container',
  'system/rebuild/databases',
  'system/rebuild/faults',
  'system/rebuild/shop',
  'system/restore-kills/',
  'system/routed/',
  'system/swarm',
  'system/traffic/http-containers',
  'system/traffic/names-',
  'system/traffic/persistent-proxy',
  'system/traffic/ports-machines',
  'system/voting-app',
]

/** The files of `release` that depend on the engine's version or image store. They run on the installed engine and on the newest. */
const onEachEngine = [
  'system/engine/firewall',
  'system/engine/image-pins',
  'system/engine/outside-events',
  'system/routed/faults',
  ...restoreKills,
]

/** These container tests never run on the installed engine. The long ones run alone, so a second run would cost too much. */
const onlyOnNewestEngine = ['system/engine/version', 'system/routed/etcd', 'system/routed/patroni', 'system/swarm']

/** These files run on other versions of Node too, as the pure ones do. They depend on Node's handles, HTTP/2 or stack traces. */
export const onEachNode = ['virtual/callbacks/cases', 'cluster/traffic/http2', 'cluster/traffic/persistent-proxy']

/** These files check times on a whole cluster, or need both processors, so nothing runs beside them. They run last. */
export const solitary = [
  'cluster/app-deploys/processes',
  'drill/drill',
  'system/one-kubernetes',
  'system/platforms/debian-13',
  'system/routed/patroni',
  // An upgrade refuses to stop a manager while the disks of the others are slow.
  'system/server-upgrade/from-last-release',
  'system/server-upgrade/from-level-6',
  'system/server-upgrade/from-manual',
  'system/server-upgrade/power-cut',
  'system/servers/long-patching',
  'system/servers/long-routed',
  'system/swarm',
]

/**
 * Splits a plan's files by engine. Only `release` uses the `installed` one, and a whole run of it adds the container tests of CI.
 * The `usual` files get the newest engine, if they need any. A file may be in both lists.
 */
export function splitByEngine({ names, suite, fullSuites }, allNames) {
  if (!suite.includes('release')) return { usual: names, installed: [] }
  const candidates = fullSuites.includes('release') ? allNames : names
  const installed = candidates.filter((name) => isContainerTest(name) && !onlyOnNewestEngine.includes(name))
  const isRepeated = (name) => onEachEngine.includes(name) || (suite.includes('system') && isInSuite('system', name))
  return { usual: names.filter((name) => !installed.includes(name) || isRepeated(name)), installed }
}

export function isContainerTest(name) {
  return isAmong(containerTests, name)
}

export function isInSuite(suite, name) {
  if (suite === 'system' && isAmong(named.release, name)) return false
  if (suite in named) return isAmong(named[suite], name)
  if (isAmong(Object.values(named).flat(), name)) return false
  const isSlow = slowPure.includes(name) || isAmong([...impure, ...simulations, 'virtual/'], name)
  if (suite === 'quick') return !isSlow
  return suite === (isSlow && !smoke.includes(name) ? 'process' : 'main')
}

/** The name of the process that runs this file. Loading tap and lib/ costs a second or two, which is more than most files take. */
export function batchOf(name) {
  if (onSharedEngines.includes(name)) return 'system/shared-engines'
  if (name.startsWith('system/kubernetes-')) return 'system/one-kubernetes'
  if (slowPure.includes(name)) return 'pure, slow'
  if (isInSuite('quick', name)) return `pure ${pureBatches.find((range) => name[0] <= range.at(-1))}`
  const folder = batched.find((start) => name.startsWith(start))
  return folder === undefined ? name : `${folder}*`
}

/** False for the files that run peers or programs in real time. */
export function computes(name) {
  return !isAmong([...impure, ...named.system], name)
}

function isAmong(beginnings, name) {
  return beginnings.some((start) => name.startsWith(start))
}
