/**
 * Translates the fields of Docker's `ContainerSpec` that need more than renaming. In each `Lens`, `show` reads Docker's value
 * from a skein spec, and `apply` writes a client's value into one. In `converted`, `read` goes from Docker to skein, and `write`
 * goes back. Pure.
 */
import { constants } from 'node:os'
import { canonicalImage, readImage } from '../../../model/data/image.js'
import type { FileAccess } from '../../../model/data/payload.js'
import { driverOf, isContainer } from '../../../model/nodes/driver-abilities.js'
import type { HealthCheck } from '../../../model/spec/health.js'
import type { ServiceSpec, TaskTemplate } from '../../../model/spec/service.js'
import { unknownTemplates } from '../../../model/tasks/task-templates.js'
import { converted, dropUndefined, type FieldReporter, type Lens, toMs, toNanos, unlessEmpty, withValue } from './field.js'
import { noteOf } from './note.js'
import type { DockerContainer, DockerFile } from './shape.js'

type Of<Key extends keyof DockerContainer> = NonNullable<DockerContainer[Key]>

/** Clients need an image for every service. The brackets keep anybody from pulling this one. */
export function displayImage(task: TaskTemplate): string {
  return task.image ?? `(${driverOf(task)})`
}

export const image: Lens<string> = {
  show: ({ task }) => displayImage(task),
  apply(spec, sent, reporter) {
    if (sent === undefined) return reporter.reject('image reference must be provided')
    if (sent === displayImage(spec.task)) return spec
    if (readImage(sent) === undefined) reporter.reject(`"${sent}" is not a valid repository/tag`)
    if (hasImage(spec, sent)) return spec
    return withValue(withValue(spec, 'task.localImage', undefined), 'task.image', sent)
  },
}

/** True if the spec has this image in another spelling, or this tag with the digest that the leader added when the tag was sent. */
function hasImage(spec: ServiceSpec, sent: string): boolean {
  const spelling = (name = ''): string | undefined => {
    const reference = readImage(name)
    return reference && canonicalImage(reference)
  }
  const { image: stored } = spec.task
  // The service's note holds the spec as a Docker client last sent it.
  const alike = [stored?.replace(/@.*/, ''), noteOf(spec).sent.TaskTemplate?.ContainerSpec?.Image]
  return spelling(stored) === spelling(sent) || alike.every((name) => spelling(name) === spelling(sent))
}

export const env = converted('task.env', {
  isSet: true,
  read(sent: readonly string[], { warn }) {
    const variables = new Map<string, string>()
    for (const entry of sent) {
      const at = entry.indexOf('=')
      // A name without a value unsets the variable.
      if (at < 0) variables.delete(entry)
      else variables.set(entry.slice(0, at), entry.slice(at + 1))
    }
    for (const [name, value] of variables)
      if (unknownTemplates(value).length > 0) warn(`${name} has a template that skein does not fill in; the task gets the text`)
    return Object.fromEntries(variables)
  },
  write: (variables) => Object.entries(variables).map(([name, value]) => `${name}=${value}`),
})

export const stopSignal = converted('task.stopSignal', {
  read(sent: string, { warn }) {
    const name = `SIG${sent.toUpperCase().replace(/^SIG/, '')}`
    const found = Object.entries(constants.signals).find(([known, number]) => known === name || String(number) === sent)
    if (found === undefined) warn(`skein cannot send ${sent}; the task gets the stop signal of its image`)
    return found?.[0]
  },
  write: (name) => name,
})

/** Docker has lines of /etc/hosts, and skein has `name:address`. */
export const hosts = converted('task.container.hosts', {
  read: (sent: readonly string[]) =>
    sent.flatMap((line) => {
      const [address, ...names] = line.trim().split(/\s+/)
      return names.map((name) => `${name}:${address}`)
    }),
  write: (entries) => entries.map((entry) => entry.replace(/^([^:]*):(.*)$/, '$2 $1')),
})

export const ulimits = converted('task.container.ulimits', {
  isSet: true,
  read: (sent: Of<'Ulimits'>) =>
    Object.fromEntries(sent.map(({ Name = '', Soft = 0, Hard = 0 }) => [Name, { soft: Soft, hard: Hard }])),
  write: (limits) => Object.entries(limits).map(([Name, { soft, hard }]) => ({ Name, Hard: hard, Soft: soft })),
})

const healthTimes = {
  Interval: 'intervalMs',
  Timeout: 'timeoutMs',
  StartPeriod: 'startPeriodMs',
  StartInterval: 'startIntervalMs',
} as const
const timeKeys = Object.keys(healthTimes) as readonly (keyof typeof healthTimes)[]

/** Docker has no HTTP or TCP checks. Such a check shows only its timing settings, and is kept until a client sends a `Test`. */
export const healthcheck: Lens<Of<'Healthcheck'>> = {
  show({ task: { health = {} } }) {
    const times = timeKeys.map((key) => [key, toNanos(health[healthTimes[key]] ?? 0) || undefined] as const)
    const Test = health.disabled ? ['NONE'] : health.command && ['CMD', ...health.command]
    return unlessEmpty(dropUndefined({ Test, ...Object.fromEntries(times), Retries: health.retries }))
  },
  apply(spec, sent = {}, reporter) {
    const { http, tcp, reportOnly } = spec.task.health ?? {}
    const probe = sent.Test === undefined ? dropUndefined({ http, tcp }) : probeOf(sent.Test, reporter)
    const times = timeKeys.map((key) => [healthTimes[key], toMs(sent[key] ?? 0, reporter) || undefined] as const)
    return withValue(
      spec,
      'task.health',
      dropUndefined({ ...probe, ...Object.fromEntries(times), retries: sent.Retries, reportOnly }),
    )
  },
}

function probeOf([kind, ...args]: readonly string[], reporter: FieldReporter): HealthCheck {
  if (kind === 'NONE') return { disabled: true }
  if (kind === 'CMD') return { command: args }
  if (kind === 'CMD-SHELL') return { command: ['/bin/sh', '-c', ...args] }
  return reporter.reject('Test must begin with NONE, CMD or CMD-SHELL')
}

const labelKeys = ['User', 'Role', 'Type', 'Level'] as const
/** The security options that `Privileges` can express. */
const expressible =
  /^(?:no-new-privileges(?:[=:]true)?$|label[=:](?:disable$|user:|role:|type:|level:)|seccomp[=:](?:unconfined$|\{)|apparmor[=:]unconfined$)/

export const privileges: Lens<Of<'Privileges'>> = {
  show({ task }) {
    const options = (task.container?.securityOptions ?? []).filter((option) => expressible.test(option))
    const after = (key: string, prefix = ''): string | undefined =>
      options
        .find((option) => option.startsWith(key) && option.startsWith(prefix, key.length + 1))
        ?.slice(key.length + 1 + prefix.length)
    const labels = Object.fromEntries(labelKeys.map((key) => [key, after('label', `${key.toLowerCase()}:`)]))
    const seccomp = after('seccomp')
    const custom = { Mode: 'custom', Profile: Buffer.from(seccomp ?? '').toString('base64') } as const
    return unlessEmpty(
      dropUndefined({
        SELinuxContext: unlessEmpty(dropUndefined({ Disable: after('label', 'disable') === '' || undefined, ...labels })),
        Seccomp: seccomp === undefined ? undefined : seccomp === 'unconfined' ? ({ Mode: seccomp } as const) : custom,
        AppArmor: after('apparmor') === undefined ? undefined : ({ Mode: 'disabled' } as const),
        NoNewPrivileges: after('no-new-privileges') !== undefined || undefined,
      }),
    )
  },
  apply(spec, { CredentialSpec, SELinuxContext: label = {}, Seccomp = {}, AppArmor, NoNewPrivileges } = {}, reporter) {
    if (unlessEmpty(CredentialSpec) !== undefined) reporter.reject('skein has no credential specs; leave CredentialSpec out')
    const labels = label.Disable
      ? ['disable']
      : labelKeys.flatMap((key) => (label[key] ? `${key.toLowerCase()}:${label[key]}` : []))
    const profile = Buffer.from(Seccomp.Profile ?? '', 'base64')
      .toString()
      .trim()
    if (Seccomp.Mode === 'custom' && !profile.startsWith('{')) reporter.reject('Seccomp.Profile must be a JSON object in base64')
    return withValue(spec, 'task.container.securityOptions', [
      ...(spec.task.container?.securityOptions ?? []).filter((option) => !expressible.test(option)),
      ...labels.map((each) => `label=${each}`),
      ...(Seccomp.Mode === 'custom' ? [`seccomp=${profile}`] : Seccomp.Mode === 'unconfined' ? ['seccomp=unconfined'] : []),
      ...(AppArmor?.Mode === 'disabled' ? ['apparmor=unconfined'] : []),
      ...(NoNewPrivileges ? ['no-new-privileges'] : []),
    ])
  },
}

const defaultFileMode = 0o444

type Use = FileAccess & { readonly target?: string }

function fileOf(name: string, { target = name, uid = 0, gid = 0, mode = defaultFileMode }: Use): DockerFile {
  return { Name: target, UID: String(uid), GID: String(gid), Mode: mode }
}

/** Defaults are left out, because a process may not set the owner or the mode. */
function useOf(name: string, { Name, UID, GID, Mode = defaultFileMode }: DockerFile, { reject }: FieldReporter): Use {
  const [uid, gid] = [UID, GID].map((id = '') =>
    /^\d*$/.test(id) ? Number(id) : reject(`the owner of ${name} must be a number`),
  )
  const mode = Mode & 0o777
  return dropUndefined({
    target: Name === name ? undefined : Name,
    uid: uid || undefined,
    gid: gid || undefined,
    mode: mode === defaultFileMode ? undefined : mode,
  })
}

export const secrets = converted('task.secrets', {
  isSet: true,
  read: (sent: Of<'Secrets'>, reporter) =>
    sent.map(({ SecretName: secret = reporter.reject('malformed secret reference'), File = {} }) => ({
      secret,
      ...useOf(secret, File, reporter),
    })),
  write: (uses) =>
    uses
      .map((use) => (typeof use === 'string' ? { secret: use } : use))
      .map((use) => ({ File: fileOf(use.secret, use), SecretName: use.secret })),
})

export const configs = converted('task.configs', {
  isSet: true,
  meaningOf: (use) => JSON.stringify(use).replace('"Name":"/', '"Name":"'),
  read: (sent: Of<'Configs'>, reporter) =>
    sent.map(({ ConfigName: config = reporter.reject('malformed config reference'), File = {}, Runtime }) => {
      if (Runtime !== undefined) reporter.reject(`skein gives ${config} to a task only as a file; set File instead of Runtime`)
      return { config, ...useOf(config, File, reporter) }
    }),
  write: (uses) =>
    uses
      .map((use) => (typeof use === 'string' ? { config: use } : use))
      .map((use) => ({ File: fileOf(use.config, use), ConfigName: use.config })),
})

/** A process has no entrypoint. Its whole command is in `Args`. */
export const command: Lens<readonly string[]> = {
  show: ({ task }) => unlessEmpty(task.container?.entrypoint),
  apply(spec, sent, reporter) {
    if (sent !== undefined && !isContainer(spec.task))
      reporter.reject('this service runs no container; put its command into Args')
    return withValue(spec, 'task.container.entrypoint', sent)
  },
}
