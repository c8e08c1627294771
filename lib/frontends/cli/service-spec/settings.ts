/**
 * The settings of a service as flags. One table serves `service create`, `service update` and the printed differences.
 *
 * A setting is a single value, a list or a map at `path` in the spec, and `fallback` is its default. A single value has the same
 * flag everywhere, and `none` lists the values that unset it in an update.
 *
 * Lists and maps follow Docker: `--env` in `create`, and `--env-add` and `--env-rm` in an update. `--FLAG-rm` removes the items
 * whose name (`nameOf`) matches the name in its argument (`nameIn`). `removedBy` is that argument's placeholder in the help.
 */

import { resolve } from 'node:path'
import { resolveOnNode } from '../../../base/paths.js'
import type { CertificateUse, ConfigUse, SecretUse } from '../../../model/spec/service.js'
import { integer, pairOf, spreadOf } from '../flags.js'
import { autoscaleSettings } from './autoscale-settings.js'
import { containerSettings, portSetting, routeSetting } from './container-settings.js'
import { certificateUse, configUse, secretUse } from './payload-flag.js'
import { placementSettings } from './placement-settings.js'
import { healthSettings, jobSettings, rolloutSettings } from './rollout-settings.js'
import {
  asCommand,
  asCount,
  asCpus,
  asDuration,
  asMemory,
  asName,
  asText,
  type FlagContext,
  type KeyValuePair,
  ofPair,
  type SpecSetting,
  value,
} from './setting.js'

export const specSettings: readonly SpecSetting[] = [
  {
    kind: 'value',
    flag: 'args',
    placeholder: '<command>',
    description: 'new command as one shell-quoted string; equivalent to -- COMMAND...',
    path: ['task', 'command'],
    fallback: 'none',
    ...asCommand,
    isUpdateOnly: true,
  },
  {
    kind: 'value',
    flag: 'replicas',
    placeholder: '<n>',
    description: 'number of replicas',
    path: ['mode', 'replicas'],
    fallback: '1',
    ...asCount,
  },
  {
    kind: 'map',
    flag: 'env',
    short: '-e',
    placeholder: '<key=value>',
    description: 'environment variable; KEY alone takes its value from your shell',
    path: ['task', 'env'],
    parse: variable,
    ...ofPair,
    show: ofPair.nameOf,
  },
  {
    kind: 'list',
    flag: 'secret',
    placeholder: '<name[=target]>',
    description: 'secret to expose to tasks as a file named target; also source=NAME,target=FILE',
    path: ['task', 'secrets'],
    parse: secretUse,
    nameOf: (item) => (typeof item === 'string' ? item : (item as SecretUse).secret),
    show: (item) => (typeof item === 'string' ? item : useText((item as SecretUse).secret, item as SecretUse)),
  },
  {
    kind: 'list',
    flag: 'certificate',
    placeholder: '<host[=target]>',
    description: "a route's ACME certificate to expose to tasks as a secret file; also source=HOST,target=FILE",
    path: ['task', 'certificates'],
    parse: certificateUse,
    nameOf: (item) => (typeof item === 'string' ? item : (item as CertificateUse).host),
    show: (item) => (typeof item === 'string' ? item : useText((item as CertificateUse).host, item as CertificateUse)),
  },
  {
    kind: 'list',
    flag: 'config',
    placeholder: '<name[=target]>',
    description: 'config to expose to tasks as a file at path target; also source=NAME,target=PATH',
    path: ['task', 'configs'],
    parse: configUse,
    nameOf: (item) => (typeof item === 'string' ? item : (item as ConfigUse).config),
    show: (item) => (typeof item === 'string' ? item : useText((item as ConfigUse).config, item as ConfigUse)),
  },
  {
    kind: 'list',
    flag: 'network',
    placeholder: '<name>',
    description: 'network to attach the tasks to (default: default)',
    path: ['task', 'networks'],
    ...asName,
    fallback: ['default'],
  },
  {
    kind: 'value',
    flag: 'workdir',
    short: '-w',
    placeholder: '<dir>',
    description: 'working directory on the nodes; relative to the current directory',
    path: ['task', 'workingDir'],
    fallback: "the peer's",
    parse: (text, { cwd }) => resolveOnNode(cwd, text),
    show: String,
    none: [''],
  },
  value('files <dir>', 'task.files', 'upload this directory to the nodes and start the process in it', {
    parse: (text, { cwd }) => resolve(cwd, text),
    show: (files) => String(files).replace(/^(sha256:.{12}).*/, '$1'),
    none: [''],
  }),
  {
    kind: 'value',
    flag: 'stop-signal',
    placeholder: '<signal>',
    description: 'signal used to stop a task',
    path: ['task', 'stopSignal'],
    fallback: 'SIGTERM',
    ...asText,
    none: [''],
  },
  {
    kind: 'value',
    flag: 'stop-grace-period',
    placeholder: '<duration>',
    description: 'time between the stop signal and SIGKILL',
    path: ['task', 'stopGraceMs'],
    fallback: '10s',
    ...asDuration,
  },
  {
    kind: 'value',
    flag: 'priority',
    placeholder: '<number>',
    description: 'scheduling priority; when capacity is low, pending tasks with a higher priority are placed first',
    path: ['priority'],
    fallback: '0',
    parse: integer,
    show: String,
    none: ['0'],
  },
  {
    kind: 'value',
    flag: 'endpoint-mode',
    placeholder: '<mode>',
    description: "on routed networks, whether the service's name resolves to a virtual address or to its tasks",
    path: ['endpointMode'],
    fallback: 'vip',
    ...asText,
    choices: ['vip', 'dnsrr'],
  },
  {
    kind: 'value',
    flag: 'drain-time',
    placeholder: '<duration>',
    description: 'how long to wait for open connections, including idle ones, before sending the stop signal',
    path: ['drainMs'],
    fallback: '30s for busy connections',
    ...asDuration,
    none: [''],
  },
  {
    kind: 'value',
    flag: 'self-fence-after',
    placeholder: '<duration>',
    description: 'stop a task if its node cannot reach a manager for this long',
    path: ['task', 'selfFenceAfterMs'],
    fallback: 'never',
    ...asDuration,
    none: ['0', '0s'],
  },
  {
    kind: 'value',
    flag: 'restart-condition',
    placeholder: '<when>',
    description: 'when to restart a task that has exited',
    path: ['restart', 'when'],
    fallback: 'any',
    ...asText,
    choices: ['any', 'on-failure', 'none'],
  },
  {
    kind: 'value',
    flag: 'restart-delay',
    placeholder: '<duration>',
    description: 'delay between restart attempts',
    path: ['restart', 'delayMs'],
    fallback: '5s',
    ...asDuration,
  },
  {
    kind: 'value',
    flag: 'restart-max-attempts',
    placeholder: '<n>',
    description: 'maximum restarts per replica, 0 for unlimited',
    path: ['restart', 'attemptsMax'],
    fallback: '0',
    ...asCount,
  },
  {
    kind: 'value',
    flag: 'restart-window',
    placeholder: '<duration>',
    description: 'time window for counting restarts, 0s to count all',
    path: ['restart', 'windowMs'],
    fallback: '0s',
    ...asDuration,
  },
  {
    kind: 'list',
    flag: 'constraint',
    placeholder: '<expression>',
    description: 'placement constraint, such as node.labels.zone==eu; all must match',
    path: ['placement', 'constraints'],
    parse: asText.parse,
    nameOf: (item) => constraintText(String(item)),
    nameIn: constraintText,
    removedBy: 'expression',
    show: (item) => constraintText(String(item)),
  },
  {
    kind: 'list',
    flag: 'placement-pref',
    placeholder: '<spread=attribute>',
    description: 'placement preference, such as spread=node.labels.zone',
    path: ['placement', 'spread'],
    parse: spreadOf,
    nameOf: String,
    nameIn: spreadOf,
    removedBy: 'spread=attribute',
    show: (item) => `spread=${String(item)}`,
  },
  {
    kind: 'value',
    flag: 'replicas-max-per-node',
    placeholder: '<n>',
    description: 'maximum number of tasks per node, 0 for unlimited',
    path: ['placement', 'maxPerNode'],
    fallback: '0',
    ...asCount,
  },
  {
    kind: 'value',
    flag: 'reserve-cpu',
    placeholder: '<cpus>',
    description: 'CPUs to reserve per task, such as 0.5',
    path: ['task', 'resources', 'reserve', 'cpus'],
    fallback: 'none',
    ...asCpus,
  },
  {
    kind: 'value',
    flag: 'reserve-memory',
    placeholder: '<amount>',
    description: 'memory to reserve per task, such as 64M',
    path: ['task', 'resources', 'reserve', 'memoryBytes'],
    fallback: 'none',
    ...asMemory,
  },
  {
    kind: 'value',
    flag: 'limit-cpu',
    placeholder: '<cpus>',
    description: 'CPU limit per container; not enforced for processes',
    path: ['task', 'resources', 'limit', 'cpus'],
    fallback: 'none',
    ...asCpus,
  },
  {
    kind: 'value',
    flag: 'limit-memory',
    placeholder: '<amount>',
    description: 'memory limit per container; not enforced for processes',
    path: ['task', 'resources', 'limit', 'memoryBytes'],
    fallback: 'none',
    ...asMemory,
  },
  {
    kind: 'map',
    flag: 'label',
    short: '-l',
    placeholder: '<key=value>',
    description: 'service label',
    path: ['labels'],
    parse: pairOf,
    ...ofPair,
    show: (item) => (item as KeyValuePair).join('='),
  },
  {
    kind: 'value',
    flag: 'driver',
    placeholder: '<name>',
    description: 'runtime driver for the tasks; docker if an image is set',
    path: ['task', 'driver'],
    fallback: 'process',
    ...asText,
    none: [''],
  },
  portSetting,
  routeSetting,
  ...inGroup('Placement:', placementSettings),
  ...inGroup('Containers:', containerSettings),
  ...inGroup('Health:', healthSettings),
  ...inGroup('Rollouts:', rolloutSettings),
  ...inGroup('Autoscaling:', autoscaleSettings),
  ...inGroup('Jobs:', jobSettings),
]

function inGroup(group: string, members: readonly SpecSetting[]): readonly SpecSetting[] {
  return members.map((setting) => ({ ...setting, group }))
}

/** Parses `KEY=VALUE`. `KEY` alone takes the shell's value, and yields undefined if the variable is not set. */
function variable(text: string, { env }: FlagContext): KeyValuePair | undefined {
  const equals = text.indexOf('=')
  if (equals >= 0) return [text.slice(0, equals), text.slice(equals + 1)]
  const value = env[text]
  return value === undefined ? undefined : [text, value]
}

/** Spaces around the operator mean nothing. */
function constraintText(text: string): string {
  return text.trim().replace(/\s*(==|!=)\s*/, '$1')
}

function useText(name: string, { target = name, uid, gid, mode }: Omit<SecretUse, 'secret'>): string {
  const access = Object.entries({ uid, gid, mode: mode?.toString(8) }).filter(([, value]) => value !== undefined)
  return [target === name ? name : `${name}=${target}`, ...access.map((pair) => pair.join('='))].join(',')
}
