/**
 * The sample project for the tests that run the same commands under `skein compose` and Docker Compose (the twins, or sides). Its
 * services record each start. Importing this starts the Docker engines, once for each test file.
 */
import t, { type Test } from 'tap'
import { enterLab } from '../../../../support/engine.js'
import { realCompose } from '../../../../support/real-compose.js'
import { startTwins } from './twins.js'

if (realCompose === undefined) {
  t.plan(0, 'needs docker-compose; see scripts/unpack-compose.sh')
  process.exit()
}
export const twins = await startTwins(await enterLab())
const { host, registry, publish, projectOf } = twins
t.teardown(() => host.peer.end('SIGTERM'))
t.setTimeout(1_800_000)
export const timeout = 900_000
// `publish(name, text)` pushes a busybox image to the test registry, with that text in its file /edition.
await publish('base', 'base')

/** Each start adds a line to the service's log in a named volume, an anonymous one and the container. So a needless restart shows. */
function serviceOf(key: string, more: object) {
  const note = `echo "$$(cat /edition /built 2>/dev/null) $$SETTING" | tee -a /data/${key}.log /cache/starts /own-starts`
  return {
    command: ['sh', '-c', `trap exit TERM; ${note}; sleep 9999 & wait`],
    volumes: ['data:/data', '/cache'],
    restart: 'unless-stopped',
    deploy: { update_config: { monitor: '100ms' } },
    ...more,
  }
}

/** A service with an HTTP route and no volumes. It records only its first start, because `up` restarts it for an edited secret. */
const site = {
  image: `${registry}/base`,
  command: ['sh', '-c', 'trap exit TERM; [ -f /own-host ] || hostname >/own-host; httpd -f -p 8080 & wait'],
  secrets: ['password'],
  configs: ['settings'],
  restart: 'unless-stopped',
  deploy: { update_config: { monitor: '100ms', order: 'stop-first' } },
}

/**
 * A step that prunes the engine, and hides two known differences. Under Compose, only `up` brings a pruned container back, and
 * without its anonymous volumes. skein keeps those, so both sides empty them.
 */
export const prune = `docker system prune -f && compose up -d && for key in db web worker; do
  compose exec -T $key sh -c 'until [ -s /own-starts ]; do :; done; : >/cache/starts'; done`
/** Compose cannot start a container whose network was pruned, so only skein's side is pruned. */
export const pruneNetworks = 'if type skein >/dev/null; then docker network prune -f; fi'
/** Compose sees these edits at once, and skein with the next `up`. */
export const editSecrets = 'echo more | tee -a password settings; compose up -d site'

export async function shopWithSite(t: Test, name: string) {
  const { project, changes, files } = await shopOf(t, name)
  const services = { ...files.services, site: { ...site, 'x-skein-routes': [{ host: `${name}.test`, port: 8080 }] } }
  const payloads = { secrets: { password: { file: './password' } }, configs: { settings: { file: './settings' } } }
  project.write({ 'compose.yaml': { ...files, services, ...payloads }, password: 'secret\n', settings: 'plain\n' })
  return { project, changes }
}

/** Creates the project. Each of its `changes` pushes a new image, or edits `.env` or the build context. */
export async function shopOf(t: Test, name: string) {
  const project = projectOf(t, name)
  let serial = 0
  const services = {
    db: serviceOf('db', { image: `${registry}/${name}-db` }),
    web: serviceOf('web', { image: `${registry}/${name}-web`, depends_on: ['db'], environment: ['SETTING'] }),
    worker: serviceOf('worker', { build: '.' }),
    tool: serviceOf('tool', { image: `${registry}/${name}-web`, profiles: ['tools'] }),
  }
  const changes = {
    db: () => publish(`${name}-db`, `db${++serial}`),
    web: () => publish(`${name}-web`, `web${++serial}`),
    setting: () => project.write({ '.env': `SETTING=value${++serial}` }),
    source: () => project.write({ built: ` build${++serial}` }),
  }
  const files = { services, volumes: { data: {} } }
  project.write({ 'compose.yaml': files, Dockerfile: `FROM ${registry}/base\nCOPY built /built` })
  for (const change of Object.values(changes)) await change()
  return { project, changes, files }
}
