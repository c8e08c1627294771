/**
 * Tests Compose mode, in which a stack gets Docker Compose's defaults instead of Swarm's and stays on one node: how the mode and
 * the node are chosen, and that a deploy is rejected if it would separate a service from its data.
 */
import t from 'tap'
import { loadStack, loadStackText, type Stack } from '../../../../lib/features/stacks/compose/index.js'
import { bindsOf, type ModeContext, type SurveyedHost } from '../../../../lib/features/stacks/mode/context.js'
import { rejectStaleFolders, rejectSwitchedData } from '../../../../lib/features/stacks/mode/hidden-data.js'
import { durableRedirects, projectRedirects } from '../../../../lib/features/stacks/mode/node-paths.js'
import { differencesOf, inComposeMode, portsOf } from '../../../../lib/features/stacks/mode/rules.js'
import { chooseMode, chooseStackHost } from '../../../../lib/features/stacks/mode/stack-host.js'
import { showPublishedPort } from '../../../../lib/frontends/docker-api/service-spec/network-fields.js'
import { copyNameOf, copyPathOf } from '../../../../lib/model/data/files.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { dataVolumeOf, durablePathOf, folderOfCopy } from '../../../../lib/model/stacks/folder-copies.js'
import { outlineStack } from './compose/outline-stack.js'

const textOf = (web: object, top = {}) =>
  JSON.stringify({ services: { web: { image: 'web', ...web } }, volumes: { db: {} }, ...top })
const readerOf = (text: string) => async (path: string) => Buffer.from(path.endsWith('.yaml') ? text : '')
const load = (web: object, dir = '/srv/app', top = {}) =>
  loadStack(`${dir}/compose.yaml`, { stack: 'app', read: readerOf(textOf(web, top)) })

/**
 * A node as a deploy sees it. `isCaller` marks the host that deploys, and `present` lists the paths and volumes that exist there.
 */
function host(name: string, more: Partial<SurveyedHost> = {}): SurveyedHost {
  const description = {
    hostname: name,
    os: 'linux',
    arch: 'x64',
    pid: 1,
    resources: { cpuNanos: 1, memoryBytes: 1 },
    drivers: ['docker'],
  }
  const survey = { isCaller: false, networks: [], present: [], ran: [] }
  return {
    id: name,
    name,
    role: 'manager',
    labels: {},
    description,
    state: 'ready',
    availability: 'active',
    tasks: 0,
    ...survey,
    ...more,
  }
}

/**
 * The cluster before the deploy. `running` holds the stack's current specs. `volumes` holds the bindings, which record the node
 * that has a volume or a directory (named `PATH@SERVICE.SLOT`).
 */
const contextOf = (more: Partial<ModeContext> = {}): ModeContext => ({
  hosts: [host('h1'), host('h2', { isCaller: true })],
  running: [],
  volumes: [],
  ...more,
})
/** Applies Compose mode to a stack, on the node that a deploy from /srv/app would choose. */
const composed = (stack: Stack, site = contextOf()) => inComposeMode(stack, site, chooseStackHost(stack, site, '/srv/app'))
const specOf = async (web: object, site?: ModeContext) => composed(await load(web), site).services[0] as ServiceSpec
const hiddenDataError = (message: RegExp) => ({ detail: { reason: 'data-would-be-hidden' }, message })

t.test("a service gets Compose's defaults, and the same rules list its differences", async (t) => {
  const stack = await load({ ports: ['8080:80'], volumes: ['./data:/data', '/srv/new:/new'], healthcheck: { test: 'true' } })
  const { services, paths } = composed(stack)
  // The project folder is mounted in place, instead of being uploaded.
  t.match(paths, [{ send: false }])
  t.match(services[0], {
    placement: { constraints: ['node.name == h2'] },
    ports: [{ mode: 'host' }],
    restart: { when: 'none' },
    task: { health: { reportOnly: true }, container: { aliases: { app_default: ['web', 'app-web-1'] } } },
  })
  // The topics in which the specs that would be deployed (`final`) behave differently from Compose.
  const topics = (of: Stack, final = of.services, site = contextOf()) =>
    differencesOf(of, site, final)
      .map(({ topic }) => topic)
      .join()
  t.equal(topics(stack, [{ name: 'app_web', task: {} }]), 'folders,missing-folders,node,ports,restart,health,names')
  t.equal(topics(stack, services), '')
  const named = await load({ restart: 'always', container_name: 'web' })
  t.equal(topics(named, named.services, contextOf({ hosts: [host('h1')] })), 'container-name')
  t.equal(topics(named, composed(named).services), 'container-name')
})

t.test('explicit settings win', async (t) => {
  const ports = ['8080:80']
  for (const web of [
    { ports, deploy: { replicas: 2 } },
    { ports, deploy: { update_config: { order: 'start-first' } } },
    { ports: [{ target: 80, mode: 'ingress' }] },
    { ports: [{ target: 80, 'x-skein-proxy-protocol': 'v2' }] },
  ])
    t.not(portsOf(await specOf(web))[0]?.mode, 'host', JSON.stringify(web))
  const scaled = contextOf({ running: [{ ...(await specOf({ ports })), mode: { replicas: 3 } }] })
  t.not(portsOf(await specOf({ ports }, scaled))[0]?.mode, 'host')
  const placement = { constraints: ['node.name == h1'] }
  const placed = composed(await load({ restart: 'always', volumes: ['./data:/data'], deploy: { placement } }))
  t.strictSame(
    [placed.services[0]?.placement, placed.services[0]?.restart, placed.paths?.[0]?.send],
    [placement, { when: 'any' }, undefined],
  )
  const text = await loadStackText(textOf({ volumes: ['./a:/a'] }), { stack: 'app', dir: '/srv/app', files: { a: '' } })
  t.equal(composed(text).paths?.[0]?.send, undefined, 'a stack given as text still uploads its files')
})

t.test('only a path that is missing at its first use may be created without a binding', async (t) => {
  const volumes = [
    './conf:/a:ro',
    '/srv/old:/b',
    '/srv/new:/c',
    '/var/run/docker.sock:/d',
    { type: 'bind', source: '/nas', target: '/e' },
  ]
  const first = await specOf(
    { volumes },
    contextOf({ hosts: [host('h2', { isCaller: true, present: ['/srv/app/conf', '/srv/old'] })] }),
  )
  t.strictSame(
    bindsOf(first).flatMap(({ source, createSource }) => (createSource ? source : [])),
    ['/srv/new'],
  )
  t.strictSame(await specOf({ volumes }, contextOf({ running: [first] })), first, 'also after they have vanished')
})

t.test('the mode comes from the option, the file or the running stack', async (t) => {
  const top = { 'x-skein-mode': 'compose' }
  const [plain, marked, running] = [await load({}), await load({}, '/srv/app', top), [await specOf({})]]
  t.strictSame(
    [
      chooseMode(plain, [], undefined),
      chooseMode(marked, [], undefined),
      chooseMode(plain, running, undefined),
      chooseMode(plain, running, 'swarm'),
    ],
    ['swarm', 'compose', 'compose', 'swarm'],
  )
  // A plain file has neither `deploy` nor any `x-skein-` key.
  t.strictSame(
    [plain, marked, await load({ deploy: {} })].map(({ written }) => written?.isPlain),
    [true, false, false],
  )
  t.throws(() => chooseMode(marked, [], 'swarm'), { code: 'ERR_SKEIN_INVALID_OPTION' })
  t.throws(() => chooseMode(plain, [], 'docker' as never), { code: 'ERR_SKEIN_INVALID_OPTION' })
  await t.rejects(load({}, '/srv/app', { 'x-skein-mode': 'docker' }), { code: 'ERR_SKEIN_INVALID_STACK' })
  t.match((await outlineStack('/a/compose.yaml', { read: readerOf(textOf({}, top)) })).text, 'x-skein-mode: compose')
})

t.test('a stack stays with its node and its data', async (t) => {
  const stack = await load({ volumes: ['db:/db'] })
  const hostIn = (site: Partial<ModeContext>) => chooseStackHost(stack, contextOf(site), '/srv/app').host.name
  t.equal(hostIn({ hosts: [host('h1', { isCaller: true }), host('h2')], running: [await specOf({})] }), 'h2')
  t.equal(hostIn({ hosts: [host('h1'), host('h2', { tasks: 9, present: ['app_db'] })] }), 'h2')
  const volumes = [{ name: 'app_db', nodeName: 'h1' }]
  t.equal(hostIn({ volumes }), 'h1', 'a removed stack follows its moved volume, wherever it is deployed from')
  t.throws(() => hostIn({ volumes, running: stack.services }), hiddenDataError(/skein volume move app_db --to h2/))
  // The service has run on h1, and has data in its image's VOLUME there.
  const ran = [{ service: 'app_web', hasImageData: true }]
  t.throws(
    () => hostIn({ hosts: [host('h1', { ran }), host('h2', { isCaller: true })] }),
    hiddenDataError(/VOLUME of app_web is on h1/),
  )
})

t.test('a directory that a stack no longer mounts does not hold it on a node', async (t) => {
  const volumes = [
    { name: '/srv/app/data@app_web.1', nodeName: 'h1' },
    { name: '/old/app/data@app_web.1', nodeName: 'h2' },
  ]
  t.equal(chooseStackHost(await load({ volumes: ['./data:/data'] }), contextOf({ volumes }), '/srv/app').host.name, 'h1')
})

t.test(
  'data in a relative directory counts when deploying from another machine, even if an absolute directory matches',
  async (t) => {
    const volumes = [
      { name: '/var/uploads@app_web.1', nodeName: 'h1' },
      { name: '/opt/app/data@app_web.1', nodeName: 'h2' },
    ]
    const stack = await load({ volumes: ['./data:/data', '/var/uploads:/uploads'] })
    t.throws(() => chooseStackHost(stack, contextOf({ volumes }), '/srv/app'), hiddenDataError(/away from its data/))
  },
)

t.test('a change of mode that would hide data is rejected', async (t) => {
  const stack = composed(await load({ volumes: ['./data:/data'] }))
  // In Swarm mode the tasks wrote to this uploaded copy of ./data. Compose mode would mount the original, which lacks those
  // writes.
  const copy = { name: '/skein-files/app/data@app_web.1', nodeName: 'h2' }
  t.throws(() => rejectStaleFolders(stack, contextOf({ volumes: [copy] })), hiddenDataError(/skein volume export .* \.\/data/))
  t.doesNotThrow(() => rejectStaleFolders(stack, contextOf({ volumes: [{ ...copy, isUnchanged: true }] })))
  const sent: ServiceSpec = {
    name: 'app_web',
    task: { image: 'web', mounts: [{ type: 'files', source: './data', target: '/data', copy: 'app/data' }] },
  }
  t.throws(() => rejectSwitchedData('app', [sent], contextOf({ running: stack.services })), hiddenDataError(/\/srv\/app\/data/))
  const loose = await load({ volumes: ['/srv/db:/db'] })
  t.throws(
    () => rejectSwitchedData('app', loose.services, contextOf({ running: composed(loose).services })),
    hiddenDataError(/without its \/srv\/db/),
  )
})

t.test("another machine's paths never replace the node's, and new data avoids temporary directories", async (t) => {
  const volumes = ['./data:/data', './data/logs:/logs:ro', './conf:/conf:ro']
  const stack = await load({ volumes }, '/tmp/ci')
  // A redirect maps a path of the deploying machine to the path `to` on the node.
  t.strictSame(
    projectRedirects(stack, contextOf({ running: [await specOf({ volumes: volumes.slice(0, 1) })] }), '/srv/app').map(
      ({ to }) => to,
    ),
    ['/srv/app/data', '/srv/app/data/logs'],
  )
  const moved = (site: Partial<ModeContext>) => durableRedirects(stack, contextOf(site), undefined).map(({ to }) => to)
  t.strictSame(moved({}), ['/var/lib/skein-data/app/data', '/var/lib/skein-data/app/data/logs'])
  t.strictSame(moved({ running: stack.services }), [])
  t.strictSame(moved({ volumes: [{ name: '/tmp/ci/data@app_web.1', nodeName: 'h1' }] }), [])
  t.strictSame(moved({ hosts: [host('h1', { present: ['/tmp/ci/data'] })] }), [])
})

t.test('a project folder can be recovered from the path or volume name of its copy', async (t) => {
  for (const source of [
    copyPathOf(copyNameOf('app', 'a.b/ü c')),
    dataVolumeOf('app', 'a.b/ü c'),
    durablePathOf('app', 'a.b/ü c'),
  ])
    t.strictSame([folderOfCopy('app', source), folderOfCopy('ap', source)], ['./a.b/ü c', undefined])
})

t.test("Docker's clients do not take a loopback port for a public one", async (t) => {
  t.strictSame(
    ['127.0.0.1', '0.0.0.0'].map((address) => showPublishedPort({ published: 1, address }).PublishMode),
    ['host', 'ingress'],
  )
})
