/** A project whose services record each start, for the tests that compare sequences of commands. Each test file has one. */
import t, { type Test } from 'tap'
import { enterLab } from '../../support/engine.js'
import { realCompose } from '../../support/real-compose.js'
import { startTwins } from './twins.js'

if (realCompose === undefined) {
  t.plan(0, 'needs docker-compose; see scripts/unpack-compose.sh')
  process.exit()
}
export const twins = await startTwins(await enterLab())
const { peer, registry, publish, projectOf } = twins
t.teardown(() => peer.end('SIGTERM'))
t.setTimeout(1_800_000)
export const timeout = 900_000
await publish('base', 'base')

/** Each start adds a line to the service's log in a named volume, and in an anonymous one. So a needless restart shows. */
function serviceOf(key: string, more: object) {
  const note = `echo "$$(cat /edition /built 2>/dev/null) $$SETTING" | tee -a /data/${key}.log /cache/starts`
  return {
    command: ['sh', '-c', `trap exit TERM; ${note}; sleep 9999 & wait`],
    volumes: ['data:/data', '/cache'],
    restart: 'unless-stopped',
    deploy: { update_config: { monitor: '100ms' } },
    ...more,
  }
}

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
