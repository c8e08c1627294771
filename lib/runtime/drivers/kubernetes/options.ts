import { hostname } from 'node:os'
import { timerMaxMs } from '../../../base/clock.js'
import { SkeinError } from '../../../base/errors.js'
import { optionAdvice } from '../../../base/values/unknown-options.js'
import { lineBytesMax } from '../line-splitter.js'

/** How the driver reaches Kubernetes, and how much capacity it offers as one node. */
export interface KubernetesDriverOptions {
  /** The cores that the node offers to tasks. Kubernetes has no such number for a namespace, so you state it. */
  readonly cpus: number
  /** The memory that the node offers to tasks. */
  readonly memoryBytes: number
  /** The Kubernetes namespace of the peer's pod, and so of the tasks' pods. Default: that of the account. */
  readonly namespace?: string | undefined
  /** The name of the peer's pod, which owns the tasks' pods. No other peer may name the same pod. Default: the host name. */
  readonly pod?: string | undefined
  /** The API server's URL. Default: the one that Kubernetes gives to every pod. */
  readonly server?: string | undefined
  /** The directory with the account's files `token`, `ca.crt` and `namespace`. Default: where Kubernetes mounts them. */
  readonly accountDir?: string | undefined
  /** Whether this node runs pods with `container.privileged`. Default false. */
  readonly allowPrivileged?: boolean | undefined
  /** A task fails if its pod waits longer than this, for example for a node with capacity. Default 600,000. */
  readonly startTimeoutMs?: number | undefined
  /** Bytes of each of a task's two log files, from 32 KiB. Default 1 MiB. */
  readonly logBytesMax?: number | undefined
}

export type KubernetesSettings = ReturnType<typeof resolveKubernetesOptions>

type Rule = readonly [expected: string, holds: (value: unknown) => boolean]

const text = (expected: string, form: RegExp): Rule => [expected, (value) => typeof value === 'string' && form.test(value)]
const integer = (least: number, most = Number.MAX_SAFE_INTEGER): Rule => [
  `a whole number from ${least} to ${most}`,
  (value) => Number.isInteger(value) && Number(value) >= least && Number(value) <= most,
]
const rules: Readonly<Record<keyof KubernetesDriverOptions, Rule>> = {
  cpus: ['the number of cores to offer, above 0', (value) => Number.isFinite(value) && Number(value) > 0],
  memoryBytes: integer(1),
  namespace: text('the name of a Kubernetes namespace', /^[a-z0-9][-a-z0-9]{0,62}$/),
  pod: text('the name of a pod', /^[a-z0-9][-a-z0-9.]{0,252}$/),
  server: ['an https: URL', (value) => typeof value === 'string' && value.startsWith('https://') && URL.canParse(value)],
  accountDir: text('a path', /./),
  allowPrivileged: ['true or false', (value) => typeof value === 'boolean'],
  startTimeoutMs: integer(1, timerMaxMs),
  logBytesMax: integer(2 * lineBytesMax),
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function resolveKubernetesOptions(options: KubernetesDriverOptions) {
  const required: Readonly<Record<string, unknown>> = { cpus: undefined, memoryBytes: undefined }
  for (const [option, got] of Object.entries({ ...required, ...options })) {
    const rule = Object.hasOwn(rules, option) ? rules[option as keyof KubernetesDriverOptions] : undefined
    if (got === undefined ? !Object.hasOwn(required, option) : rule?.[1](got)) continue
    const problem = rule
      ? `expected ${rule[0]}, got ${String(got)}`
      : `unknown option; ${optionAdvice(option, Object.keys(rules))}`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `kubernetesDriver: ${option}: ${problem}`, { option, got })
  }
  return {
    cpus: options.cpus,
    memoryBytes: options.memoryBytes,
    namespace: options.namespace,
    pod: options.pod ?? hostname(),
    server: options.server?.replace(/\/$/, '') ?? serverOfPod(),
    accountDir: options.accountDir ?? '/var/run/secrets/kubernetes.io/serviceaccount',
    allowPrivileged: options.allowPrivileged ?? false,
    startTimeoutMs: options.startTimeoutMs ?? 600_000,
    logBytesMax: options.logBytesMax ?? 1024 ** 2,
  }
}

function serverOfPod(): string {
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port = '443' } = process.env
  if (host) return `https://${host.includes(':') ? `[${host}]` : host}:${port}`
  const reason = 'the kubernetes driver needs a peer that runs in a pod, but KUBERNETES_SERVICE_HOST is not set'
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', reason, { option: 'server' })
}
