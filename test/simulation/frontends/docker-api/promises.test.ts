/**
 * Tests that a stack deployed by skein keeps its "promises" when Docker's client updates it through the Docker API, or when it is
 * exported to Kubernetes. A promise is the data that a mount shows, or a route with its access rules. Any change to one must be
 * refused or reported.
 *
 * A mount of the type `files` is a project folder that skein has uploaded. Docker's client sends a bind mount in its place.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import t from 'tap'
import { messageOf } from '../../../../lib/base/errors.js'
import { loadStack, parseStack, type Stack } from '../../../../lib/features/stacks/compose/index.js'
import {
  promiseWarnings,
  rejectStaleRoutes,
  splitFolderWarnings,
  unroutedWarnings,
} from '../../../../lib/frontends/docker-api/service-spec/promises.js'
import { readDockerSpec } from '../../../../lib/frontends/docker-api/service-spec/shape.js'
import { toDocker, toSkein } from '../../../../lib/frontends/docker-api/service-spec/translate.js'
import { exportStack } from '../../../../lib/frontends/kubernetes/index.js'
import { copyNameOf } from '../../../../lib/model/data/files.js'
import type { Mount } from '../../../../lib/model/data/mount.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { promisesOf } from '../../../../lib/model/spec/spec-promises.js'
import { dataVolumeOf } from '../../../../lib/model/stacks/folder-copies.js'
import { plainName } from '../../../../lib/runtime/drivers/kubernetes/pod-names.js'
import type { Json } from '../../../support/kube.js'
import { publicDir } from '../../../unit/features/stacks/compose/public-files.js'

const digest = `sha256:${'a'.repeat(64)}`
const bare: ServiceSpec = { name: 'st_db', task: { image: 'db:1' } }
const withMounts = (spec: ServiceSpec, mounts: readonly Mount[]): ServiceSpec => ({ ...spec, task: { ...spec.task, mounts } })
const bind = (source: string, more = {}): Mount => ({ type: 'bind', source, target: '/data', ...more })
/** The uploaded project folder ./data, mounted as a writable copy named `st/data`. */
const copy: Mount = { type: 'files', source: './data', target: '/data', digest, copy: 'st/data' }

/** Simulates `docker stack deploy` of `file` over the running service `was`. Returns the new spec, and the warnings as `output`. */
function deployed(was: ServiceSpec, file: ServiceSpec, stack = [was]): { spec: ServiceSpec; output: string } {
  const { spec, warnings } = toSkein(toDocker({ spec: file, desired: 1 }), { spec: was, desired: 1 })
  rejectStaleRoutes(was, spec, stack)
  return { spec, output: [...warnings, ...promiseWarnings(was, spec)].join('\n') }
}

t.test('a bind mount of the same relative path keeps the mount that skein created for it', async (t) => {
  // Columns: the mount that skein stored, and the bind mount that Docker's client sends for it from a checkout in /ci.
  const cases: readonly (readonly [Mount, Mount])[] = [
    [copy, bind('/ci/data')],
    [copy, bind('/ci/data/', { target: '/data/' })],
    [{ ...copy, source: '.' }, bind('/ci')],
    [{ type: 'files', source: '../conf', target: '/data', digest, readOnly: true }, bind('/conf', { readOnly: true })],
    [bind('/ci/data', { createSource: true }), bind('/ci/data')],
    [bind('/ci/data', { createSource: true, shared: true }), bind('/ci/data')],
    [{ type: 'volume', source: dataVolumeOf('st', 'a.b/c'), target: '/data' }, bind('/ci/a.b/c')],
  ]
  const other: Mount = { type: 'volume', source: 'logs', target: '/logs' }
  for (const [own, sent] of cases) {
    const [was, file] = [withMounts(bare, [own, other]), withMounts(bare, [other, sent])]
    const { spec } = deployed(was, file)
    t.strictSame(spec.task, was.task)
    t.strictSame(deployed(spec, file).spec, spec, 'a second deploy writes nothing')
    // `isEcho`: the client sends back a spec that it has read from the API.
    t.strictSame(toSkein(toDocker({ spec, desired: 1 }), { spec, desired: 1 }, { isEcho: true }).spec.task, was.task)
  }
})

t.test('an update that may hide data by accident is refused, and any other change of a mount gets a warning', async (t) => {
  const change = (own: Mount, sent: Mount) => deployed(withMounts(bare, [own]), withMounts(bare, [sent]))
  t.throws(() => change(copy, bind('/ci/other')), /hide what tasks have written to the copy .*skein stack deploy/)
  t.throws(() => change(copy, bind('/ci/data', { target: '/moved' })), /hide what/)
  t.throws(() => change(bind('/ci/1/data', { createSource: true }), bind('/ci/2/data')), /hide what/)
  t.strictSame(change(copy, bind('/ci/data', { readOnly: true })).spec.task.mounts, [{ ...copy, readOnly: true }])
  t.match(change(bind('/a'), bind('/b')).output, "/data no longer shows the node's /a, but the node's /b")
  const dump = withMounts({ ...bare, name: 'st_dump' }, [bind('/ci/data')])
  t.match(splitFolderWarnings(dump, [withMounts(bare, [copy])]), [/other services have the copy/])
})

t.test('a Traefik label that a route was derived from cannot change, whichever service has it', async (t) => {
  const [range, rule] = ['traefik.http.middlewares.office.ipallowlist.sourcerange', 'traefik.http.routers.a.rule']
  const labelled = (labels: object) => ({ image: 'a:1', deploy: { labels } })
  const services = {
    admin: labelled({ [rule]: 'Host(`a.test`)', 'traefik.http.routers.a.middlewares': 'all@swarm' }),
    edge: labelled({ [range]: '10.0.0.0/8', 'traefik.http.middlewares.all.chain.middlewares': 'office' }),
    own: { ...labelled({ [rule]: 'Host(`b.test`)' }), 'x-skein-routes': ['c.test'] },
  }
  const stack = [...parseStack(JSON.stringify({ services }), { stack: 'st', dir: '/', env: {} }).services]
  const [admin, edge, own] = stack as [ServiceSpec, ServiceSpec, ServiceSpec]
  const relabel = (was: ServiceSpec, labels: object) =>
    deployed(was, { ...was, labels: { ...was.labels, ...labels } }, stack).output
  t.throws(() => relabel(admin, { 'Traefik.enable': 'false' }), /routes of st_admin .* traefik.enable/)
  t.throws(() => relabel(edge, { [range]: '10.0.0.1' }), /routes of st_admin/)
  t.match(relabel(admin, { 'traefik.docker.network': 'n' }), 'keeps its routes as they are: a.test/ (allow)')
  t.equal(relabel(edge, { 'traefik.http.middlewares.unused.compress': 'true' }), '')
  t.match(relabel(own, { 'traefik.enable': 'false' }), 'c.test/ (no access rule)')
  const added = { ...bare, labels: { [rule]: 'Host(`d.test`)' } }
  t.match(unroutedWarnings(undefined, added, stack), [/st_db gets no route/])
  t.strictSame(unroutedWarnings(undefined, added, [own]), [], "the labels are for the user's own Traefik")
})

t.test("a service keeps the isolation that Docker's client drops from its file", async (t) => {
  const specWith = (keys: object) =>
    parseStack(JSON.stringify({ services: { db: { image: 'a:1', ...keys } } }), { stack: 'st', dir: '/', env: {} })
      .services[0] as ServiceSpec
  for (const keys of [{ network_mode: 'none' }, { network_mode: 'host' }, { security_opt: ['no-new-privileges'] }]) {
    const { spec, output } = deployed(specWith(keys), specWith({}))
    t.strictSame(spec.task, specWith(keys).task)
    t.match(output, `keeps its ${Object.keys(keys)}`)
    t.strictSame(deployed(spec, specWith({})).spec, spec, 'a second deploy writes nothing')
  }
  const onHost = deployed(specWith({}), specWith({ network_mode: 'host' })).spec
  t.strictSame(deployed(onHost, specWith({})).spec.task.networks, ['st_default'], 'the client can undo what it has sent')
  const { spec } = deployed(specWith({ ports: ['127.0.0.1:8080:80'] }), specWith({ ports: ['8080:81'] }))
  t.strictSame(spec.ports, [{ target: 81, published: 8080, address: '127.0.0.1' }])
})

const selfHosted = join(publicDir, '../self-hosted')
const skip = existsSync(publicDir) && existsSync(selfHosted) ? false : 'needs ../shared/data/compose and self-hosted'

/** The sample `full-example.yml` shows every key, but cannot be deployed as it is. Adds the definitions that it lacks. */
function completed(text: string): string {
  return text
    .replace('node=foo', 'node.hostname==foo')
    .replace(/^networks:$/m, '$&\n  other-other-network:')
    .replace(/^volumes:$/m, '$&\n  datavolume:')
    .replace(/^ {2}(?:config|secret)4:$/gm, '$&\n    file: data')
}

/** Loads the sample Compose files of public projects. A stack's `paths` lists its bind mounts of project folders. */
function publicStacks(): Promise<Stack[]> {
  const env = {
    USERNAME: 'a',
    HASHED_PASSWORD: 'x',
    DOMAIN: 'a.test',
    EMAIL: 'a@a.test',
    HOME: '/home/me',
    COMPOSE_PROFILES: '*',
  }
  const read = async (path: string) => {
    const text = existsSync(path) ? readFileSync(path, 'utf8') : 'A=b\n'
    return Buffer.from(path.endsWith('full-example.yml') ? completed(text) : text)
  }
  const filesIn = (dir: string) => readdirSync(dir).flatMap((name) => (/^.*\.ya?ml$/.test(name) ? join(dir, name) : []))
  const projects = readdirSync(selfHosted).flatMap((name) =>
    name.includes('.') ? [] : [filesIn(join(selfHosted, name)).sort().reverse()],
  )
  return Promise.all([...filesIn(publicDir), ...projects].map((files) => loadStack(files, { stack: 'st', env, read })))
}

/**
 * How skein deployed the stack: project `folders` were uploaded (`sent`), bind-mounted or replaced by volumes, with these
 * `replicas` and `route` options. Docker's later deploy may come from another `checkout` directory, and may `edit` the source or
 * target of every mount.
 */
const situations = fc.record({
  folders: fc.constantFrom('sent', 'bound', 'volume'),
  replicas: fc.integer({ min: 1, max: 3 }),
  route: fc.constantFrom(undefined, {}, { allow: ['10.0.0.0/8'] }),
  checkout: fc.constantFrom('', '/other'),
  edit: fc.constantFrom('none', 'none', 'source', 'target'),
})
type Situation = typeof situations extends fc.Arbitrary<infer Value> ? Value : never

/** The spec as `skein stack deploy` stores it. */
function stored(spec: ServiceSpec, { paths = [] }: Stack, { folders, replicas, route }: Situation): ServiceSpec {
  const mounts = (spec.task.mounts ?? []).map((mount): Mount => {
    const { target, readOnly } = mount
    const name = paths.find((path) => path.service === spec.name && path.target === target)?.name
    if (name === undefined || folders === 'bound') return mount
    if (folders === 'volume' && !readOnly) return { type: 'volume', source: dataVolumeOf('st', name), target }
    return { type: 'files', source: `./${name}`, target, digest, ...(readOnly ? { readOnly } : { copy: copyNameOf('st', name) }) }
  })
  const isReplicated = spec.mode === undefined || spec.mode.replicas !== undefined
  const routes = route && [{ host: `${plainName(spec.name)}.test`, port: 80, ...route }]
  return { ...withMounts(spec, mounts), ...(isReplicated && { mode: { replicas }, ...(routes && { routes }) }) }
}

/** Docker's client sends plain binds, and ignores the key `tmpfs`. */
function asDockerReads(spec: ServiceSpec, { paths = [] }: Stack, { checkout, edit }: Situation): ServiceSpec {
  const mounts = (spec.task.mounts ?? []).flatMap((mount): Mount[] => {
    if (mount.type === 'tmpfs') return []
    const base = paths.some(({ path }) => path === mount.source) ? checkout : ''
    const plain = mount.type === 'bind' ? { ...mount, source: base + mount.source, createSource: false } : mount
    return [edit === 'none' ? plain : { ...plain, [edit]: `${plain[edit]}2` }]
  })
  return withMounts(spec, mounts)
}

/** The promises that an update through the Docker API breaks or fails to report, or its unexpected error. Should be empty. */
function unreportedApiChanges(was: ServiceSpec, file: ServiceSpec, { checkout, edit }: Situation): readonly unknown[] {
  const isSameFile = edit === 'none' && checkout === ''
  try {
    const { spec, output } = deployed(was, file)
    const [before, after] = [promisesOf(was), promisesOf(spec)]
    const has = (promises: readonly unknown[], promise: unknown) => promises.some((each) => isDeepStrictEqual(each, promise))
    // A changed mount must be named in a warning, and an unchanged file must not change data that all replicas share
    // (`isCommon`). Every route must survive, and be named in a warning.
    return [
      ...before.mounts.filter(
        (mount) => !has(after.mounts, mount) && ((isSameFile && mount.isCommon) || !output.includes(mount.target)),
      ),
      ...before.routes.filter((route) => !has(after.routes, route) || !output.includes(route.key)),
    ]
  } catch (error) {
    return !isSameFile && messageOf(error).includes('skein stack deploy') ? [] : [messageOf(error)]
  }
}

/** The promises that the Kubernetes export breaks without a note. Should be empty. */
function unreportedExportChanges(services: readonly ServiceSpec[]): readonly unknown[] {
  const { manifests, notes } = exportStack({ stack: 'st', services, configs: new Map(), registry: 'r.test' })
  const claims = new Map<string, string>()
  return services.flatMap((spec) => {
    const name = plainName(spec.name.slice('st_'.length))
    const objects: Json[] = manifests
      .map(({ object }) => object)
      .filter(({ metadata }) => metadata.labels['app.kubernetes.io/name'] === name)
    const { replicas = 1, template } = objects.find((each) => each.spec?.template).spec
    const mentions = (at: string, form: RegExp) =>
      notes.some(({ service, path, why }) => service === spec.name && path === at && form.test(why))
    const { mounts, routes } = promisesOf(spec)
    // A mount is broken if it becomes a ConfigMap or hostPath without a note, or gains or loses write access. It is also broken
    // if data that replicas share (`isCommon`) becomes private to each pod, or if the same `data` gets two claims.
    const ofMounts = mounts.filter(({ target, data, isCommon, isWritten }, index) => {
      const at = `task.mounts[${index}]`
      const mount = template.spec.containers[0].volumeMounts.find(({ mountPath }: Json) => relative(mountPath, target) === '')
      const volume = template.spec.volumes?.find((each: Json) => each.name === mount.name)
      if (volume?.configMap) return !mentions(at, /read-only/)
      if (isWritten === (mount.readOnly === true)) return true
      if (volume?.emptyDir) return isCommon
      if (volume?.hostPath) return !mentions(at, /each node|Docker/)
      const claim = `${volume?.persistentVolumeClaim.claimName ?? `${mount.name}-${name}-0`}/${mount.subPath}`
      if (!claims.has(data)) claims.set(data, claim)
      return claims.get(data) !== claim || (volume === undefined && isCommon && replicas > 1)
    })
    const rules: Json[] = objects.find(({ kind }) => kind === 'Ingress')?.spec.rules ?? []
    const served = rules.flatMap(({ host, http }) => http.paths.map(({ path }: Json) => host + path))
    // A route with access rules (`guards`) must not be in the Ingress, and a route that is omitted needs a note.
    const ofRoutes = routes.filter(({ key, guards }, index) =>
      served.includes(key) ? Object.keys(guards).length > 0 : !mentions(`routes[${index}]`, /left out/),
    )
    return [...ofMounts, ...ofRoutes]
  })
}

t.test(
  'neither the Docker API nor the export silently changes the mounts or routes of a public stack file',
  { skip },
  async (t) => {
    const stacks = await publicStacks()
    t.ok(stacks.flatMap(({ paths = [] }) => paths).length >= 10, 'the files have relative paths')
    for (const stack of stacks) {
      const unreported = (await fc.sample(situations, { seed: 6, numRuns: 24 })).flatMap((situation) => {
        const running = stack.services.map((spec) => stored(spec, stack, situation))
        const ofSocket = stack.services.flatMap((spec, at) =>
          unreportedApiChanges(running[at] as ServiceSpec, asDockerReads(spec, stack, situation), situation),
        )
        return [...ofSocket, ...unreportedExportChanges(running)].map((promise) => ({ situation, promise }))
      })
      t.strictSame(unreported.slice(0, 2), [], relative(dirname(publicDir), stack.file))
    }
  },
)

t.test("the bodies that Docker's client was seen to send for the public files keep every promise", { skip }, async (t) => {
  t.not(readdirSync(join(publicDir, 'oracle')).length, 0, 'there are recordings')
  for (const { file, services } of await publicStacks()) {
    const recorded = join(publicDir, 'oracle', `${relative(publicDir, file)}.creates.jsonl`)
    for (const line of existsSync(recorded) ? readFileSync(recorded, 'utf8').trim().split('\n') : []) {
      const { path, body } = JSON.parse(line)
      const spec = services.find(({ name }) => path === '/services/create' && name === body.Name)
      if (spec) t.strictSame(promisesOf(toSkein(readDockerSpec(body), { spec, desired: 1 }).spec), promisesOf(spec), spec.name)
    }
  }
})
