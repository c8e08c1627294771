/**
 * Compares specs with the bodies that `docker stack deploy` posts for the same files. The intended differences:
 * - Docker appends `:latest` in the client. skein resolves the tag at the deploy.
 * - Docker's networks have the driver `overlay`. skein's networks have no driver.
 * - A health check has no `CMD` or `CMD-SHELL` marker. The shell is part of its command.
 * - Docker sorts networks and variables. Their order means nothing.
 * - Docker refuses file 16, and skein runs it.
 * - Of the networks of file 19, skein reports the IPv6 subnet, the address driver and the unknown options.
 * - Docker creates a network that file 19 uses and does not define. skein refuses the file first.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { loadStack, parseStack, type Stack } from '../../../../../lib/features/stacks/compose/index.js'
import { resolveServiceSpec } from '../../../../../lib/model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../../../lib/model/spec/service.js'
import { needsPublicFiles, publicDir } from './public-files.js'

const env = { USERNAME: 'admin', HASHED_PASSWORD: 'xx', DOMAIN: 'example.test', EMAIL: 'ops@example.test', HOME: '/home/me' }
const nanos = (ms: number | undefined): number | undefined => ms && ms * 1e6

function load(file: string): Promise<Stack> {
  const read = async (path: string) => (/\.ya?ml$/.test(path) ? readFileSync(path) : Buffer.from('dummy\n'))
  return loadStack(join(publicDir, file), { stack: 'st', env, read })
}

/** Converts skein's spec to the body of Docker's request to create a service. */
function serviceBody(spec: ServiceSpec): object {
  const { task, mode, update, restart } = spec
  const { reserve, limit, configs } = resolveServiceSpec(spec).resolved.task
  const { health, image = '' } = task
  const [shell, , line] = health?.command ?? []
  return {
    Name: spec.name,
    Labels: spec.labels,
    TaskTemplate: {
      ContainerSpec: {
        Image: /:[^/]+$/.test(image) ? image : `${image}:latest`,
        Labels: task.container?.labels,
        Command: task.container?.entrypoint,
        Args: task.command,
        Env: Object.entries(task.env ?? {})
          .map((pair) => pair.join('='))
          .sort(),
        Mounts: task.mounts?.map((mount) => ({
          Type: mount.type,
          Source: 'source' in mount && mount.source,
          Target: mount.target,
          ReadOnly: mount.readOnly,
          VolumeOptions: mount.type === 'volume' && { Labels: mount.labels, DriverConfig: { Name: mount.driver } },
        })),
        Healthcheck: health?.command && {
          Test: shell === '/bin/sh' ? ['CMD-SHELL', line] : ['CMD', ...health.command],
          Interval: nanos(health.intervalMs),
          Timeout: nanos(health.timeoutMs),
          Retries: health.retries,
        },
        Configs: configs.map(({ id, target, uid = 0, gid = 0, mode = 0o444 }) => ({
          ConfigName: id,
          File: { Name: `/${target}`, UID: String(uid), GID: String(gid), Mode: mode },
        })),
      },
      Resources: {
        Limits: { NanoCPUs: limit.cpuNanos, MemoryBytes: limit.memoryBytes },
        Reservations: { NanoCPUs: reserve.cpuNanos, MemoryBytes: reserve.memoryBytes },
      },
      RestartPolicy: { Condition: restart?.when },
      Placement: { Constraints: spec.placement?.constraints },
      Networks: task.networks?.toSorted().map((name) => ({ Target: name, Aliases: task.container?.aliases?.[name] })),
    },
    Mode: mode === 'global' ? { Global: {} } : { Replicated: { Replicas: mode?.replicas } },
    UpdateConfig: update && {
      Parallelism: update.parallelism,
      Delay: nanos(update.delayMs),
      FailureAction: update.onFailure,
      Monitor: nanos(update.monitorMs),
      MaxFailureRatio: update.maxFailureRatio,
      Order: update.order,
    },
    EndpointSpec: {
      Ports: resolveServiceSpec(spec).resolved.ports?.map((port) => ({
        Protocol: port.protocol,
        TargetPort: port.target,
        PublishedPort: port.published,
        PublishMode: port.mode,
      })),
    },
  }
}

/** One line for each field. Go's zero values mean that a field is not set, except in the mode. */
function fieldsOf(value: unknown, path: string): string[] {
  if (path.endsWith('.Mode')) return [`${path} = ${JSON.stringify(value)}`]
  if (!value || path.endsWith('.ConfigID')) return []
  if (typeof value !== 'object') return [`${path} = ${JSON.stringify(value)}`]
  return Object.entries(value).flatMap(([key, inner]) => fieldsOf(inner, `${path}.${key}`))
}

/**
 * The fields of the requests that Docker sent for this file, from a recording. The files are third-party examples, each named
 * with a leading number.
 */
function posted(file: string): string[] {
  const lines = readFileSync(join(publicDir, 'oracle', `${file}.creates.jsonl`), 'utf8')
    .trim()
    .split('\n')
  return lines
    .map((line) => JSON.parse(line).body)
    .flatMap((body) => fieldsOf(body, body.Name))
    .sort()
}

function networkFields({ networks }: Pick<Stack, 'networks'>): string[] {
  return networks.flatMap(({ name, labels, engine }) =>
    fieldsOf(
      {
        Name: name,
        Labels: labels,
        Driver: 'overlay',
        Internal: engine?.internal,
        IPAM: { Config: [{ Subnet: engine?.subnet }] },
      },
      name,
    ),
  )
}

t.test('each field that Docker posts has the same value in the spec', needsPublicFiles, async (t) => {
  const files = readdirSync(publicDir).filter((file) => /^(?:01|02|05|09|10|13)-/.test(file))
  t.equal(files.length, 6)
  for (const file of files) {
    const stack = await load(file)
    const fields = [
      ...networkFields(stack),
      ...stack.configs.flatMap(({ name, labels, data }) =>
        fieldsOf({ Name: name, Labels: labels, Data: Buffer.from(data).toString('base64') }, name),
      ),
      ...stack.services.flatMap((spec) => fieldsOf(serviceBody(spec), spec.name)),
    ]
    t.strictSame(fields.sort(), posted(file), file)
    t.strictSame(stack.notHonoured, [])
  }
})

t.test('a Compose file that Swarm refuses is read whole', needsPublicFiles, async (t) => {
  const stack = await load('16-awesome-compose.nginx-flask-mysql.yaml')
  t.strictSame(stack.notHonoured, [])
  t.match(stack, {
    builds: [{ service: 'st_backend', target: 'builder' }, { service: 'st_proxy' }],
    secrets: [{ name: 'st_db-password' }],
  })
})

t.test("Docker's example of all keys is refused only for its mistakes", needsPublicFiles, async (t) => {
  const file = '19-docker-cli.full-example.yml'
  const stack = parseStack(readFileSync(join(publicDir, file), 'utf8'), { stack: 'st', dir: '/srv', env })
  t.strictSame(
    stack.findings.problems.flatMap(({ path }) => path || []),
    [
      'secrets.secret4',
      'configs.config4',
      'services.foo.networks.other-other-network',
      'services.foo.volumes[5]',
      'services.foo.deploy.placement.constraints[0]',
    ],
  )
  t.strictSame(
    networkFields(stack).sort(),
    posted(file).filter((field) => !/other-other|IPAM\.Driver|Config\.1|\.Options\./.test(field)),
  )
})
