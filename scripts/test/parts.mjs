// Finds the test files of a part of skein. A part is a feature, a path below test/, or any word in the files' paths.
import { withoutSuffix } from './suites.mjs'

/** Features that lie across folders, each with the further words in the paths of its files. */
const features = {
  autoscale: ['sleeping-services', 'black-friday'],
  backup: ['stored-directories', 'recover'],
  blobs: ['travel'],
  cache: ['keyv'],
  configs: ['payloads'],
  dashboard: [],
  docker: ['containers'],
  images: ['builds', 'registry', 'travel'],
  jobs: [],
  kv: ['app-state', 'ephemeral-keys', 'user-keys', 'write-batcher'],
  logs: [],
  namespaces: ['access-keys', 'tenants', 'model/tenants/isolation', 'paas'],
  ports: [],
  problems: ['doctor'],
  rollouts: ['canary', 'update', 'client/progress'],
  routes: ['http', 'http2', 'acme', 'front-door', 'balancer'],
  secrets: ['payloads'],
  stacks: ['compose', 'frontends/cli/deploy'],
  upgrade: ['mixed-releases', 'stopped-cluster', 'stopped-clusters', 'stored-directories', 'level'],
  volumes: ['mounts', 'docker-data', 'docker-files', 'mirror'],
}

/** The names among `names` that belong to `part`. A file's name selects only that file. */
export function filesOf(part, names) {
  const path = part.replaceAll('\\', '/').replace(/^(\.\/)?(dist\/)?test\//, '')
  if (/\.test\.[jt]s$/.test(path)) return names.filter((name) => name === path.replace(/\.test\.[jt]s$/, ''))
  if (path.includes('/') || path !== part) {
    // A path without the suite's folder, such as `raft/core`, selects that folder of lib/ in each of them.
    const starts = (name) => `${withoutSuffix(name)}/`.startsWith(withoutSuffix(path).replace(/\/?$/, '/'))
    return names.filter((name) => starts(name) || starts(belowSuite(name)))
  }
  const [, further = []] = Object.entries(features).find(([feature]) => wordsOf(feature) === wordsOf(part)) ?? []
  return names.filter((name) => [part, ...further].some((each) => wordsOf(withoutSuffix(name)).includes(wordsOf(each))))
}

/** The features and upper folders that have files among `names`. */
export function partsOf(names) {
  const upperFolders = (name) =>
    name
      .split('/')
      .slice(0, -1)
      .slice(0, belowSuite(name).startsWith('features/') ? 3 : 2)
  const parts = new Set([...Object.keys(features), ...names.flatMap(upperFolders)])
  return [...parts].filter((part) => filesOf(part, names).length > 0).sort()
}

function belowSuite(name) {
  return name.slice(name.indexOf('/') + 1)
}

/** Turns `system/volume-moves` into ` system volume move `. */
function wordsOf(path) {
  return ` ${path
    .toLowerCase()
    .replace(/s?(?:[/-]|$)/g, ' ')
    .trim()} `
}
