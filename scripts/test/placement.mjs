// Says how test files are scheduled: which share a process, which run alone, and on which engine and Node they run.
// The lists hold names without their suffix, or folders, which end in a slash.
import { folderOf, isInSuite, withoutSuffix } from './suites.mjs'

/** The files of each of these folders share a process. */
const batched = [
  'virtual/',
  'simulation/overlay/gossip/',
  'simulation/overlay/swim/',
  'cluster/features/stacks/compose/readings/',
  'cluster/frontends/cli/',
  'cluster/overlay/datagram/',
  'cluster/overlay/transport/',
  'cluster/runtime/drivers/docker/',
]

/** The quick files share a few processes, by the first letter below their suite's folder. */
const quickBatches = ['a-c', 'd-f', 'g-o', 'p-q', 'r-z']

/** These files share a process, and so its engines. The others stop, fill or configure their engines or their hosts. */
const onSharedEngines = [
  'system/docs/packed',
  'system/docs/quick-start-container',
  'system/features/stacks/compose',
  'system/runtime/drivers/docker/docker-containers',
  'system/runtime/drivers/docker/docker-contract',
  'system/runtime/drivers/docker/docker-files',
  'system/runtime/drivers/docker/docker-health',
  'system/runtime/drivers/docker/docker-logs',
  'system/runtime/drivers/docker/version',
  'system/runtime/ingress/http-containers',
  'system/runtime/ingress/ports-machines',
]

/** The container tests: the files that start Docker engines through test/support/engine.ts. */
const containerTests = [
  'system/docs/packed',
  'system/docs/quick-start-container',
  'system/drill',
  'system/examples/voting-app',
  'system/features/backup/',
  'system/features/images/',
  'system/features/namespaces',
  'system/features/rebuild/databases',
  'system/features/rebuild/faults',
  'system/features/rebuild/shop',
  'system/features/stacks/',
  'system/features/volumes/',
  'system/frontends/docker-api/',
  'system/peer/container-host',
  'system/peer/platforms/windows',
  'system/runtime/discovery/',
  'system/runtime/drivers/docker/',
  'system/runtime/ingress/http-containers',
  'system/runtime/ingress/persistent-proxy',
  'system/runtime/ingress/ports-machines',
  'system/runtime/routed/',
]

/** The release tests that depend on the engine's version or image store. They run on the installed engine and on the newest. */
const onEachEngine = [
  'system/features/images/image-pins',
  'system/features/volumes/restore-kills/all-leader',
  'system/features/volumes/restore-kills/all-source',
  'system/features/volumes/restore-kills/all-target',
  'system/runtime/drivers/docker/firewall',
  'system/runtime/drivers/docker/leftover-containers',
  'system/runtime/drivers/docker/outside-events',
  'system/runtime/routed/faults',
]

/** These container tests are not repeated on the installed engine. The long ones run alone, so a second run would cost too much. */
const onlyOnNewestEngine = [
  // The drill gives some of its hosts the installed engine by itself.
  'system/drill',
  'system/features/stacks/swarm',
  'system/runtime/drivers/docker/version',
  'system/runtime/routed/etcd',
  'system/runtime/routed/patroni',
]

/** These files run on other versions of Node too, as the quick ones do. They depend on Node's handles, HTTP/2 or stack traces. */
const onEachNode = ['virtual/callbacks/cases', 'cluster/runtime/ingress/http2', 'cluster/runtime/ingress/persistent-proxy']

/** These files check times on a whole cluster, or need both processors, so nothing runs beside them. They run last. */
const solitary = [
  // They allow stalls of a second. On busy processors, one garbage collection of their full heaps takes longer.
  'cluster/control/manager/full-heap/large-jobs',
  'cluster/control/manager/full-heap/large-others',
  'cluster/control/manager/full-heap/large-single',
  'cluster/peer/app-deploys/processes',
  'cluster/peer/app-deploys/sizes',
  // It saves 20 MB within the time limits of a stop, and other files' installations can slow the disk down.
  'repo/examples/rooms-stop',
  'system/drill',
  // Sixteen containers must each be drained within the two seconds that Docker allows.
  'system/features/stacks/mode/slow-readers',
  'system/features/stacks/swarm',
  // It builds the manual's site in the same folder as system/docs/docs-site.
  'system/features/web/firefox',
  'system/frontends/servers/long-patching',
  'system/frontends/servers/long-routed',
  // An upgrade refuses to stop a manager while the disks of the others are slow.
  'system/frontends/servers/upgrade/',
  'system/peer/platforms/debian-13',
  'system/runtime/routed/patroni',
]

/** Every entry of the lists, so that a test can tell when one names no file. */
export const listed = [batched, onSharedEngines, containerTests, onEachEngine, onlyOnNewestEngine, onEachNode, solitary].flat()

/**
 * Splits a plan's files by engine. Only `release` uses the `installed` one, and a whole run of it adds the container tests of CI.
 * The `usual` files get the newest engine, if they need any. A file may be in both lists.
 */
export function splitByEngine({ names, suite, fullSuites }, allNames) {
  if (!suite.includes('release')) return { usual: names, installed: [] }
  const candidates = fullSuites.includes('release') ? allNames : names
  const installed = candidates.filter((name) => isContainerTest(name) && !isAmong(onlyOnNewestEngine, name))
  const isRepeated = (name) => isAmong(onEachEngine, name) || (suite.includes('system') && isInSuite('system', name))
  return { usual: names.filter((name) => !installed.includes(name) || isRepeated(name)), installed }
}

export function isContainerTest(name) {
  return isAmong(containerTests, name)
}

export function runsOnEachNode(name) {
  return isInSuite('quick', name) || isAmong(onEachNode, name)
}

export function isSolitary(name) {
  return isAmong(solitary, name) || needsKubernetes(name)
}

/** The name of the process that runs this file. Loading tap and lib/ costs a second or two, which is more than most files take. */
export function batchOf(name) {
  if (isAmong(onSharedEngines, name)) return 'system/shared-engines'
  if (needsKubernetes(name)) return 'system/one-kubernetes'
  if (isInSuite('quick', name)) return `quick ${quickBatches.find((range) => name.split('/')[1][0] <= range.at(-1))}`
  if (folderOf(name) === 'unit' && isInSuite('process', name)) return 'unit/*.ci'
  const folder = batched.find((start) => name.startsWith(start))
  return folder === undefined ? name : `${folder}*`
}

/** False for the files that run peers or programs in real time. */
export function computes(name) {
  return ['unit', 'simulation', 'virtual'].includes(folderOf(name))
}

export function isAmong(list, name) {
  return list.some((entry) => (entry.endsWith('/') ? name.startsWith(entry) : withoutSuffix(name) === entry))
}

function needsKubernetes(name) {
  return /^system\/.*\/kubernetes-/.test(name)
}
