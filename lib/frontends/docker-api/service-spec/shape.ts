/**
 * Decodes and normalises Docker's `ServiceSpec` to the form in which Swarm stores and returns it. `text`, `integer` and `flag`
 * drop zero values, `anyInteger` and `anyFlag` keep them, and `orElse` supplies a default. Durations are nanoseconds. Pure.
 */
import {
  anyFlag,
  anyInteger,
  flag,
  fraction,
  integer,
  list,
  oneOf,
  orElse,
  type Read,
  struct,
  text,
  textMap,
  texts,
} from './omit-empty.js'

const driver = struct({ Name: text, Options: textMap })

const mount = struct({
  Type: orElse(oneOf('bind', 'volume', 'tmpfs', 'npipe', 'cluster', 'image'), 'bind'),
  Source: text,
  Target: text,
  ReadOnly: flag,
  Consistency: text,
  BindOptions: struct({
    Propagation: oneOf('private', 'rprivate', 'shared', 'rshared', 'slave', 'rslave'),
    NonRecursive: flag,
    CreateMountpoint: flag,
    ReadOnlyNonRecursive: flag,
    ReadOnlyForceRecursive: flag,
  }),
  VolumeOptions: struct({ NoCopy: flag, Labels: textMap, Subpath: text, DriverConfig: driver }),
  TmpfsOptions: struct({ SizeBytes: integer, Mode: integer, Options: list(texts) }),
})

const privileges = struct({
  CredentialSpec: struct({ Config: text, File: text, Registry: text }),
  SELinuxContext: struct({ Disable: orElse(flag, false), User: text, Role: text, Type: text, Level: text }),
  Seccomp: struct({ Mode: oneOf('default', 'unconfined', 'custom'), Profile: text }),
  AppArmor: struct({ Mode: oneOf('default', 'disabled') }),
  NoNewPrivileges: orElse(flag, false),
})

const file = struct({ Name: text, UID: orElse(text, ''), GID: orElse(text, ''), Mode: anyInteger })

const containerSpec = struct({
  Image: text,
  Labels: textMap,
  Command: texts,
  Args: texts,
  Hostname: text,
  Env: texts,
  Dir: text,
  User: text,
  Groups: texts,
  Privileges: privileges,
  Init: anyFlag,
  StopSignal: text,
  TTY: flag,
  OpenStdin: flag,
  ReadOnly: flag,
  Mounts: list(mount),
  StopGracePeriod: anyInteger,
  Healthcheck: struct({
    Test: texts,
    Interval: integer,
    Timeout: integer,
    StartPeriod: integer,
    StartInterval: integer,
    Retries: integer,
  }),
  Hosts: texts,
  DNSConfig: struct({ Nameservers: texts, Search: texts, Options: texts }),
  Secrets: list(struct({ File: file, SecretID: text, SecretName: text })),
  Configs: list(struct({ File: file, Runtime: struct({}), ConfigID: text, ConfigName: text })),
  Isolation: orElse(oneOf('default', 'process', 'hyperv'), 'default'),
  Sysctls: textMap,
  CapabilityAdd: texts,
  CapabilityDrop: texts,
  Ulimits: list(struct({ Name: text, Hard: orElse(integer, 0), Soft: orElse(integer, 0) })),
  OomScoreAdj: integer,
})

const genericResource = struct({
  NamedResourceSpec: struct({ Kind: text, Value: text }),
  DiscreteResourceSpec: struct({ Kind: text, Value: integer }),
})

const networks = list(struct({ Target: text, Aliases: texts, DriverOpts: textMap }))

const taskTemplate = struct({
  ContainerSpec: containerSpec,
  Resources: struct({
    Limits: struct({ NanoCPUs: integer, MemoryBytes: integer, Pids: integer }),
    Reservations: struct({ NanoCPUs: integer, MemoryBytes: integer, GenericResources: list(genericResource) }),
    SwapBytes: anyInteger,
    MemorySwappiness: anyInteger,
  }),
  RestartPolicy: struct({
    Condition: orElse(oneOf('none', 'on-failure', 'any'), 'any'),
    Delay: anyInteger,
    MaxAttempts: orElse(integer, 0),
    Window: anyInteger,
  }),
  Placement: struct({
    Constraints: texts,
    Preferences: list(struct({ Spread: struct({ SpreadDescriptor: text }) })),
    MaxReplicas: integer,
    Platforms: list(struct({ Architecture: text, OS: text })),
  }),
  Networks: networks,
  LogDriver: driver,
  ForceUpdate: orElse(integer, 0),
  Runtime: orElse(text, 'container'),
})

const updateConfig = struct({
  Parallelism: orElse(integer, 0),
  Delay: integer,
  FailureAction: orElse(oneOf('pause', 'continue', 'rollback'), 'pause'),
  Monitor: integer,
  MaxFailureRatio: orElse(fraction, 0),
  Order: orElse(oneOf('stop-first', 'start-first'), 'stop-first'),
})

const port = struct({
  Name: text,
  Protocol: orElse(oneOf('tcp', 'udp', 'sctp'), 'tcp'),
  TargetPort: integer,
  PublishedPort: integer,
  PublishMode: orElse(oneOf('ingress', 'host'), 'ingress'),
})

const serviceSpec = struct({
  Name: text,
  Labels: orElse(textMap, {}),
  TaskTemplate: taskTemplate,
  Mode: struct({
    Replicated: struct({ Replicas: orElse(anyInteger, 1) }),
    Global: struct({}),
    ReplicatedJob: struct({ MaxConcurrent: anyInteger, TotalCompletions: anyInteger }),
    GlobalJob: struct({}),
  }),
  UpdateConfig: updateConfig,
  RollbackConfig: updateConfig,
  /** Where clients before API 1.25 put the networks. */
  Networks: networks,
  EndpointSpec: struct({ Mode: orElse(oneOf('vip', 'dnsrr'), 'vip'), Ports: list(port) }),
})

export type DockerSpec = Omit<Read<typeof serviceSpec>, 'Networks'>
export type DockerTemplate = Read<typeof taskTemplate>
export type DockerContainer = Read<typeof containerSpec>
export type DockerMount = Read<typeof mount>
export type DockerPort = Read<typeof port>
export type DockerUpdateConfig = Read<typeof updateConfig>
export type DockerFile = Read<typeof file>

/** Reading the result again changes nothing. @throws {DockerError} 400 */
export function readDockerSpec(value: unknown): DockerSpec {
  const { Networks: older, ...spec } = serviceSpec(value, '') ?? {}
  if (older === undefined || spec.TaskTemplate?.Networks !== undefined) return spec
  return readDockerSpec({ ...spec, TaskTemplate: { ...spec.TaskTemplate, Networks: older } })
}
