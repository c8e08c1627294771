/** Generators for property tests (fast-check) of the Swarm service specs that Docker's clients send. */
import * as fc from 'fast-check'

const some = <T>(...items: T[]) => fc.shuffledSubarray(items)
const one = (...values: unknown[]) => fc.constantFrom(...values)
const maybeOf = (model: Record<string, fc.Arbitrary<unknown>>) => fc.record(model, { requiredKeys: [], noNullPrototype: true })
const pairs = one({}, { a: 'b' }, { 'x.y': '', z: '1=2' })
const nanos = one(0, 5, 1.5e6, 3e9, 1e15)
const file = (Name: string) => ({ Name, UID: '0', GID: '12', Mode: 0o440 })
const updateConfig = maybeOf({
  Parallelism: one(0, 1, 3),
  Delay: nanos,
  FailureAction: one('', 'pause', 'continue', 'rollback'),
  Monitor: nanos,
  MaxFailureRatio: one(0, 0.4),
  Order: one('', 'start-first', 'stop-first'),
})

const ofContainer = {
  Image: one('nginx', 'nginx:1', `registry.test:5000/a/b:2@sha256:${'a'.repeat(64)}`),
  Labels: pairs,
  Command: some('sh', '-c'),
  Args: one([], ['a b', '', 'c'], ['c']),
  Hostname: one('', 'h-{{.Task.Slot}}'),
  Env: some('A=1', 'B=', 'C=x=y', 'D', '1=2'),
  Dir: one('', '/app'),
  User: one('', '1:2'),
  Groups: some('a', '7'),
  Privileges: maybeOf({
    CredentialSpec: one(null),
    SELinuxContext: one(null, { Disable: true }, { User: 'u', Level: 's0:c1' }),
    Seccomp: one({ Mode: 'default' }, { Mode: 'unconfined' }, { Mode: 'custom', Profile: btoa('{"a": 1}\n') }),
    AppArmor: one({ Mode: 'default' }, { Mode: 'disabled' }),
    NoNewPrivileges: fc.boolean(),
  }),
  Init: fc.boolean(),
  StopSignal: one('', 'SIGINT', 'quit', '9', 'SIGRTMIN+3'),
  TTY: fc.boolean(),
  OpenStdin: fc.boolean(),
  ReadOnly: fc.boolean(),
  Mounts: some<object>(
    { Source: '/a', Target: '/a', Consistency: 'cached', BindOptions: { Propagation: 'rslave', CreateMountpoint: true } },
    {
      Type: 'volume',
      Source: 'data',
      Target: '/b',
      ReadOnly: true,
      VolumeOptions: { Labels: { b: '1', a: '2' }, DriverConfig: {} },
    },
    { Type: 'volume', Target: '/c', VolumeOptions: { NoCopy: true, DriverConfig: { Name: 'nfs', Options: { o: 'x' } } } },
    { Type: 'tmpfs', Target: '/d', TmpfsOptions: { SizeBytes: 9, Mode: 0o700, Options: [['noexec'], ['uid', '3']] } },
  ),
  StopGracePeriod: nanos,
  Healthcheck: maybeOf({
    Test: one([], ['NONE'], ['CMD', 'true'], ['CMD-SHELL', 'a || b']),
    Interval: nanos,
    Timeout: nanos,
    StartPeriod: nanos,
    StartInterval: nanos,
    Retries: one(0, 2),
  }),
  Hosts: some('10.0.0.1 a', '::1 b c'),
  'DNSConfig.Nameservers': some('10.0.0.1', '10.0.0.2'),
  'DNSConfig.Search': some('a.test', 'b.test'),
  'DNSConfig.Options': some('debug'),
  Secrets: some({ SecretName: 's', File: { ...file('s'), GID: '0', Mode: 0o444 } }, { SecretName: 't', File: file('/etc/t') }),
  Configs: fc.oneof(
    some({ ConfigName: 'c', File: file('/c') }, { ConfigName: 'd', File: file('etc/d') }),
    one([{ ConfigName: 'c', File: file('c') }]),
  ),
  Isolation: one('', 'default', 'process'),
  Sysctls: pairs,
  CapabilityAdd: some('CAP_SYSLOG', 'NET_ADMIN'),
  CapabilityDrop: some('ALL'),
  Ulimits: some({ Name: 'nofile', Soft: 1, Hard: 2 }, { Name: 'core', Soft: 0, Hard: -1 }),
  OomScoreAdj: one(0, -5),
}

const ofTemplate = {
  ...under('ContainerSpec', ofContainer),
  ForceUpdate: one(0, 7),
  'LogDriver.Name': one('', 'none'),
  'LogDriver.Options': pairs,
  'Resources.Limits.NanoCPUs': one(0, 1_234_567_891),
  'Resources.Limits.MemoryBytes': one(0, 2 ** 33),
  'Resources.Limits.Pids': one(0, -1, 10),
  'Resources.Reservations.NanoCPUs': one(0, 3_500_000),
  'Resources.Reservations.MemoryBytes': one(0, 2 ** 20),
  'Resources.Reservations.GenericResources': some<object>(
    { DiscreteResourceSpec: { Kind: 'GPU', Value: 2 } },
    { NamedResourceSpec: { Kind: 'gpu', Value: 'a' } },
    { DiscreteResourceSpec: { Kind: 'ssd', Value: 1 } },
  ),
  'Resources.SwapBytes': one(-1),
  'Resources.MemorySwappiness': one(0),
  'Placement.Constraints': fc.oneof(some('node.role == manager', 'engine.labels.a!=b'), one(['node.role==Manager'])),
  'Placement.Preferences': some(...['node.labels.zone', 'other'].map((SpreadDescriptor) => ({ Spread: { SpreadDescriptor } }))),
  'Placement.MaxReplicas': one(0, 2),
  'Placement.Platforms': some({ Architecture: 'amd64', OS: 'linux' }),
  RestartPolicy: maybeOf({
    Condition: one('', 'none', 'on-failure'),
    Delay: nanos,
    MaxAttempts: one(0, 3, 5_000),
    Window: nanos,
  }),
  Networks: fc.oneof(
    some<object>({ Target: 'front', Aliases: ['w', 'web'] }, { Target: 'back', DriverOpts: { a: 'b' } }),
    one([{ Target: 'host' }]),
  ),
}

function under(prefix: string, values: Record<string, fc.Arbitrary<unknown>>): Record<string, fc.Arbitrary<unknown>> {
  return Object.fromEntries(Object.entries(values).map(([path, each]) => [`${prefix}.${path}`, each]))
}

/** A generator for each field of a spec, by dotted path. */
export const fieldValues = {
  ...under('TaskTemplate', ofTemplate),
  Labels: pairs,
  Mode: one(
    { Replicated: {} },
    { replicated: { Replicas: 0 } },
    { Global: {} },
    { GlobalJob: {} },
    { ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 5 } },
  ),
  UpdateConfig: updateConfig,
  RollbackConfig: updateConfig,
  'EndpointSpec.Mode': one('', 'vip'),
  'EndpointSpec.Ports': some<object>(
    { TargetPort: 80, PublishedPort: 8080, Name: 'the web' },
    { TargetPort: 80, Name: 'http' },
    { TargetPort: 53, PublishedPort: 53, Protocol: 'udp', PublishMode: 'host' },
    { TargetPort: 9, Protocol: 'sctp' },
  ),
}

/** A minimal spec with these values, by dotted path. */
export function specWith(values: Readonly<Record<string, unknown>>): Record<string, unknown> {
  const spec = { Name: 'web', TaskTemplate: { ContainerSpec: { Image: 'nginx:1' } }, Mode: { Replicated: {} } }
  for (const [path, value] of Object.entries(values)) {
    const keys = path.split('.')
    let parent: Record<string, unknown> = spec
    for (const key of keys.slice(0, -1)) {
      parent[key] ??= {}
      parent = parent[key] as Record<string, unknown>
    }
    parent[keys.at(-1) as string] = value
  }
  return spec
}

export const sentSpecs = maybeOf(fieldValues).map(specWith)
