// Finds the test files of a part of skein. A part is a feature, a path below test/, or any word in the files' paths.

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
  kv: ['app-state', 'ephemeral-keys', 'user-keys', 'put-batcher'],
  logs: [],
  namespaces: ['access-keys', 'tenants', 'model/tenants/isolation', 'paas'],
  ports: [],
  problems: ['doctor'],
  rollouts: ['canary', 'update', 'client/progress'],
  routes: ['http', 'http2', 'acme', 'front-door', 'balancer'],
  secrets: ['payloads'],
  stacks: ['compose', 'frontends/cli/deploy'],
  upgrade: ['mixed-releases', 'second-release', 'old-managers', 'stored-directories', 'level'],
  volumes: ['mounts', 'docker-data', 'docker-files', 'mirror'],
}

/** The names among `names` that belong to `part`. A file's name selects only that file. */
export function filesOf(part, names) {
  const path = part.replaceAll('\\', '/').replace(/^(\.\/)?(dist\/)?test\//, '')
  if (/\.test\.[jt]s$/.test(path)) return names.filter((name) => name === path.replace(/\.test\.[jt]s$/, ''))
  if (path.includes('/') || path !== part) return names.filter((name) => `${name}/`.startsWith(path.replace(/\/?$/, '/')))
  const [, further = []] = Object.entries(features).find(([feature]) => wordsOf(feature) === wordsOf(part)) ?? []
  return names.filter((name) => [part, ...further].some((each) => wordsOf(name).includes(wordsOf(each))))
}

/** The features and upper folders that have files among `names`. */
export function partsOf(names) {
  const parts = new Set([
    ...Object.keys(features),
    ...names.flatMap((name) => name.split('/', name.startsWith('features/') ? 2 : 1)),
  ])
  return [...parts].filter((part) => filesOf(part, names).length > 0).sort()
}

/** Turns `system/volume-moves` into ` system volume move `. */
function wordsOf(path) {
  return ` ${path
    .toLowerCase()
    .replace(/s?(?:[/-]|$)/g, ' ')
    .trim()} `
}
