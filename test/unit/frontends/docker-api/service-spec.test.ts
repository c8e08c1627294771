/**
 * Tests the translation between Docker's service specs and skein's, in both directions. A stored spec's `note` records what
 * Docker's client sent, so that it can be returned in the same form.
 *
 * `sentSpecs` generates random Docker specs, and `specWith` builds one from dotted paths. A "viewer" is a role that may not see
 * values such as those of environment variables.
 */
import { deepStrictEqual, ok } from 'node:assert'
import * as fc from 'fast-check'
import t from 'tap'
import { valueAt, withValue } from '../../../../lib/frontends/docker-api/service-spec/field.js'
import { dockerFields } from '../../../../lib/frontends/docker-api/service-spec/fields.js'
import { readDockerSpec } from '../../../../lib/frontends/docker-api/service-spec/shape.js'
import { toDocker, toSkein } from '../../../../lib/frontends/docker-api/service-spec/translate.js'
import { dockerTaskId, ownTaskId } from '../../../../lib/frontends/docker-api/services/task-id.js'
import { newServiceSpec } from '../../../../lib/model/spec/new-spec.js'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { haveSameVersion } from '../../../../lib/model/spec/spec-change.js'
import { taskId } from '../../../../lib/model/tasks/task.js'
import { redactValues } from '../../../../lib/model/tenants/hidden.js'
import { fieldValues, sentSpecs, specWith } from './sent-specs.js'

const runs = { seed: 1, numRuns: 30 }
const container = 'TaskTemplate.ContainerSpec'

/** What the cluster stores for a request. */
function store(sent: unknown, was?: ServiceSpec, desired = 1): ServiceSpec {
  return newServiceSpec(toSkein(readDockerSpec(sent), was && { spec: was, desired }).spec, was)
}
const translated = (spec: ServiceSpec, desired = 1) => toDocker({ spec, desired })
const resolved = (spec: ServiceSpec) => resolveServiceSpec(spec).resolved
const withoutNote = ({ note: _note, ...spec }: ServiceSpec): ServiceSpec => spec

t.test('the generated specs cover every translated field', async (t) => {
  const unused = dockerFields.map(({ path }) => path).filter((path) => !(path in fieldValues))
  t.strictSame(unused, ['Name', 'TaskTemplate.Runtime'])
})

t.test('what was sent comes back, also after any other spec', async (t) => {
  const property = fc.property(sentSpecs, sentSpecs, (first, sent) => {
    const expected = readDockerSpec(sent)
    deepStrictEqual(translated(store(sent)), expected)
    deepStrictEqual(translated(store(sent, store({ ...first, Mode: expected.Mode }))), expected)
  })
  await t.resolves(fc.assert(property, runs))
})

t.test('sending the same spec again, or the returned one, changes nothing', async (t) => {
  const property = fc.property(sentSpecs, (sent) => {
    const spec = store(sent)
    const pinned = withValue(spec, 'task.image', `${spec.task.image?.split('@')[0]}@sha256:${'a'.repeat(64)}`)
    for (const was of [spec, pinned]) for (const again of [sent, translated(was)]) deepStrictEqual(store(again, was), was)
  })
  await t.resolves(fc.assert(property, runs))
})

t.test('without its note, a spec is shown with the same meaning, and can be sent back', async (t) => {
  const property = fc.property(sentSpecs, (sent) => {
    const spec = withoutNote(store(sent))
    deepStrictEqual(withoutNote(store(translated(spec), spec)), spec)
    // `haveSameVersion` is true if the two specs differ in nothing that would need a new spec version.
    ok(haveSameVersion(resolved(store(translated(spec))), resolved(spec)))
  })
  await t.resolves(fc.assert(property, runs))
})

t.test('later changes made through skein take precedence over the note', async (t) => {
  const property = fc.property(sentSpecs, sentSpecs, (first, later) => {
    const { note = '' } = store(first)
    const changed = { ...store(later), note }
    const copy = store(translated(changed))
    deepStrictEqual(withoutNote(store(translated(withoutNote(changed)), copy)), withoutNote(copy))
    deepStrictEqual(translated(changed).Mode, translated(withoutNote(changed)).Mode)
  })
  await t.resolves(fc.assert(property, runs))
})

t.test('a viewer sees the sent spec without values', async (t) => {
  const users = { 'traefik.http.middlewares.a.basicauth.users': 'me:hush' }
  const spec = store(
    specWith({ Labels: users, [`${container}.Labels`]: users, [`${container}.Env`]: ['B=hush', 'A=x=hush', 'C'] }),
  )
  const seen = redactValues(spec) as ServiceSpec
  t.notMatch(JSON.stringify(seen), /hush/)
  t.strictSame(valueAt(translated(seen), `${container}.Env`), ['B=(hidden)', 'A=(hidden)', 'C'])
})

t.test('the note hides driver credentials from viewers, and a deployer still reads them back', async (t) => {
  const DriverConfig = { Name: 'local', Options: { type: 'cifs', o: 'username=me,password=hush' } }
  const sent = specWith({
    'TaskTemplate.LogDriver': { Name: 'splunk', Options: { 'splunk-token': 'hush' } },
    [`${container}.Mounts`]: [{ Type: 'volume', Source: 'share', Target: '/share', VolumeOptions: { DriverConfig } }],
  })
  const spec = store(sent)
  t.notMatch(JSON.stringify(redactValues(spec)), /hush/)
  t.hasStrict(translated(spec), sent)
  t.strictSame(store(sent, spec), spec)
})

t.test("omitted fields take Swarm's defaults, and Traefik's labels make no route", async (t) => {
  const labels = { 'traefik.enable': 'true', 'traefik.http.routers.a.rule': 'Host(`a.test`)' }
  const pace = { parallelism: 1, onFailure: 'pause', monitorMs: 5_000, order: 'stop-first' }
  const expected = { name: 'web', labels, task: { image: 'nginx:1' }, mode: { replicas: 1 }, update: pace, rollback: pace }
  t.strictSame(withoutNote(store(specWith({ Labels: labels, Mode: undefined }))), expected)
  t.equal(store(specWith({ UpdateConfig: {} })).update?.parallelism, 0)
  t.equal(resolved(store(specWith({ Mode: { replicatedJob: {} } }))).restart.attemptsMax, 0)
})

t.test("Docker's fields become the settings that do the same", async (t) => {
  // Columns: a path in Docker's spec and its value, then the path in skein's spec and its expected value.
  const cases: [string, unknown, string, unknown][] = [
    [`${container}.Command`, ['sh'], 'task.container.entrypoint', ['sh']],
    [`${container}.Hosts`, ['::1 a b'], 'task.container.hosts', ['a:::1', 'b:::1']],
    [`${container}.StopSignal`, '3', 'task.stopSignal', 'SIGQUIT'],
    [
      `${container}.Healthcheck`,
      { Test: ['CMD-SHELL', 'true'], Interval: 1 },
      'task.health',
      { command: ['/bin/sh', '-c', 'true'], intervalMs: 1 },
    ],
    [
      `${container}.Privileges`,
      { NoNewPrivileges: true, SELinuxContext: { Level: 's0' } },
      'task.container.securityOptions',
      ['label=level:s0', 'no-new-privileges'],
    ],
    [
      `${container}.Secrets`,
      [{ SecretName: 's', File: { Name: 'f', UID: '7', Mode: 0o400 } }],
      'task.secrets',
      [{ secret: 's', target: 'f', uid: 7, mode: 0o400 }],
    ],
    ['TaskTemplate.Networks', [{ Target: 'host' }], 'task.container', { networkMode: 'host' }],
    ['Networks', [{ Target: 'n', Aliases: ['db'] }], 'task.container.aliases', { n: ['db'] }],
    ['TaskTemplate.Resources.Limits.NanoCPUs', 5e8, 'task.resources.limit.cpus', 0.5],
  ]
  for (const [path, value, ours, expected] of cases)
    t.strictSame(valueAt(store(specWith({ [path]: value })), ours), expected, path)
})

/** A spec with settings for which Docker has no fields. */
const nativeSpec: ServiceSpec = {
  name: 'web',
  task: {
    image: `nginx:1@sha256:${'a'.repeat(64)}`,
    container: { shmBytes: 9, privileged: true, securityOptions: ['apparmor=mine'], aliases: { default: ['w'] } },
    mounts: [
      { type: 'files', source: './site', target: '/site' },
      { type: 'volume', source: 'data', target: '/data', shared: true },
    ],
    health: { http: { path: '/' } },
    ready: { tcp: {} },
    selfFenceAfterMs: 9_000,
  },
  ports: [{ target: 80, published: 8080, balance: 'source' }, '127.0.0.1:81:81'],
  routes: [{ host: 'a.test' }],
  placement: { strategy: 'binpack' },
  update: { canary: { replicas: 1 }, progressDeadlineMs: 9 },
  autoscale: { min: 1, max: 9, requestsPerSecond: 5 },
  dependsOn: ['db'],
  priority: 3,
}

t.test('an update keeps the settings that Docker has no field for', async (t) => {
  const changes = {
    [`${container}.Image`]: nativeSpec.task.image,
    [`${container}.Privileges`]: { NoNewPrivileges: true },
    [`${container}.Mounts`]: [{ Type: 'volume', Source: 'data', Target: '/moved' }],
    [`${container}.Healthcheck`]: { Retries: 2 },
    'EndpointSpec.Ports': [
      { TargetPort: 80, PublishedPort: 9090 },
      { TargetPort: 81, PublishedPort: 81 },
    ],
    'TaskTemplate.Placement.MaxReplicas': 2,
    Mode: { Replicated: { Replicas: 2 } },
  }
  const { spec, warnings } = toSkein(readDockerSpec(specWith(changes)), { spec: nativeSpec, desired: 4 })
  t.hasStrict(spec, {
    routes: nativeSpec.routes,
    autoscale: nativeSpec.autoscale,
    dependsOn: ['db'],
    priority: 3,
    update: nativeSpec.update,
  })
  t.strictSame(spec.placement, { strategy: 'binpack', maxPerNode: 2 })
  t.strictSame(spec.ports, [
    { target: 80, published: 9090, balance: 'source' },
    { target: 81, published: 81, address: '127.0.0.1' },
  ])
  t.strictSame(spec.task, {
    ...nativeSpec.task,
    container: { ...nativeSpec.task.container, securityOptions: ['apparmor=mine', 'no-new-privileges'] },
    mounts: [{ type: 'volume', source: 'data', target: '/moved', shared: true }, nativeSpec.task.mounts?.[0]],
    health: { http: { path: '/' }, retries: 2 },
  })
  t.match(warnings, [/^Mode: web uses autoscaling/])
  t.strictSame(translated(spec, 4).Mode, { Replicated: { Replicas: 4 } })
})

t.test("a scale by the docker command changes only the count of skein's own services", async (t) => {
  const { autoscale: _autoscale, ...fixed } = nativeSpec
  const specs: ServiceSpec[] = [
    fixed,
    { name: 'a', task: { image: 'docker.io/library/nginx', localImage: { name: 'docker.io/library/nginx', ids: {} } } },
    {
      name: 'b',
      task: { command: ['node'], secrets: ['s'], health: { command: ['true'] } },
      ports: [{ name: 'x' }, { published: 0 }],
    },
    { name: 'c', task: { driver: 'inline', command: ['f'], options: { a: 1 } }, update: { monitorMs: 0 } },
  ]
  for (const spec of specs) {
    // The command also completes the tag.
    const image = translated(spec).TaskTemplate?.ContainerSpec?.Image?.replace('docker.io/library/nginx', 'nginx:latest')
    const sent = withValue({ ...translated(spec), Mode: { Replicated: { Replicas: 3 } } }, `${container}.Image`, image)
    t.strictSame(withoutNote(store(sent, spec)), { ...spec, mode: { replicas: 3 } }, spec.name)
  }
  t.hasStrict(translated(specs[2] as ServiceSpec), { TaskTemplate: { ContainerSpec: { Image: '(process)', Args: ['node'] } } })
  t.hasStrict(translated(specs[2] as ServiceSpec).UpdateConfig, { FailureAction: 'rollback', Order: 'start-first' })
  const job: ServiceSpec = { name: 'j', task: { image: 'x' }, mode: { job: {}, schedule: { cron: '@daily' } } }
  t.hasStrict(store({ ...translated(job), Mode: { ReplicatedJob: { TotalCompletions: 2 } } }, job).mode, {
    schedule: { cron: '@daily' },
  })
})

t.test('an unsupported field gets a warning, or is refused if ignoring it would be unsafe', async (t) => {
  const mount = (more: object) => ({ [`${container}.Mounts`]: [{ Type: 'volume', Source: 'data', Target: '/d', ...more }] })
  const warned: [Record<string, unknown>, RegExp][] = [
    [{ ...mount({}), Mode: { Replicated: { Replicas: 2 } } }, /share the volume data/],
    [{ 'EndpointSpec.Ports': [{ Protocol: 'sctp', TargetPort: 9 }] }, /9\/sctp is not published/],
    [{ 'EndpointSpec.Mode': 'dnsrr' }, /tasks\.NAME/],
    [{ 'TaskTemplate.Resources.SwapBytes': 0 }, /^TaskTemplate.Resources.SwapBytes: ignored/],
    [{ 'TaskTemplate.RestartPolicy': { MaxAttempts: 3, Window: 1e9 } }, /restarts are not limited/],
    [{ 'TaskTemplate.Placement.Constraints': ['engine.labels.a==b'] }, /read as node.labels.a==b/],
    [{ [`${container}.Env`]: ['A={{.Task.Other}}'] }, /A has a template/],
  ]
  for (const [more, message] of warned) t.match(toSkein(readDockerSpec(specWith(more))).warnings, [message])
  const perSlot = { ...mount({ Source: 'data-{{.Task.Slot}}' }), Mode: { Replicated: { Replicas: 2 } } }
  t.strictSame(toSkein(readDockerSpec(specWith(perSlot))).warnings, [])
  const rejected: [Record<string, unknown>, RegExp][] = [
    [mount({ VolumeOptions: { Subpath: 'a' } }), /only whole volumes/],
    [mount({ Type: 'cluster' }), /no mounts of type cluster/],
    [mount({ Type: 'bind', Source: '/', BindOptions: { NonRecursive: true } }), /hidden or read-only/],
    [{ [`${container}.Isolation`]: 'hyperv' }, /virtual machine/],
    [{ [`${container}.Privileges`]: { CredentialSpec: { File: 'a' } } }, /credential specs/],
    [{ [`${container}.Image`]: undefined }, /image reference must be provided/],
    [{ 'TaskTemplate.Placement.Constraints': ['node.ip==10.0.0.1'] }, /unknown key 'node.ip'/],
    [{ 'TaskTemplate.Runtime': 'plugin' }, /runs no plugin/],
    [{ Mode: { Global: {}, Replicated: {} } }, /only one service mode/],
    [{ 'UpdateConfig.Order': 'sideways' }, /UpdateConfig.Order: expected one of/],
    [{ Labels: [] }, /cannot unmarshal array/],
  ]
  for (const [more, message] of rejected) t.throws(() => store(specWith(more)), message)
})

t.test('any value in any field is stored or refused, and any note is shown', async (t) => {
  const paths = fc.constantFrom(...dockerFields.map(({ path }) => path))
  const values = fc.oneof(fc.jsonValue({ maxDepth: 2 }), ...Object.values(fieldValues))
  const property = fc.property(paths, values, (path, value) => {
    const sent = specWith({ [path]: value })
    ok(translated({ ...nativeSpec, note: JSON.stringify({ docker: sent }) }).TaskTemplate?.ContainerSpec?.Image)
    try {
      translated(store(sent))
    } catch (error) {
      if (!/^(?:DockerError|SkeinError)$/.test((error as Error).name)) throw error
    }
  })
  await t.resolves(fc.assert(property, { ...runs, numRuns: 3 * runs.numRuns }))
})

t.test('a Docker task id maps back to the task, and its first twelve characters are unique within the service', async (t) => {
  const service = 'abcdefghijkl'
  const tasks = [1, 2, 100_000].flatMap((slot) => [1, 2, 999_999_999].map((generation) => ({ service, slot, generation })))
  t.strictSame(tasks.map(dockerTaskId).map(ownTaskId), tasks.map(taskId))
  t.equal(new Set(tasks.map((task) => dockerTaskId(task).slice(0, 12))).size, tasks.length)
  t.equal(ownTaskId('a'.repeat(25)), undefined)
})
