/**
 * The settings of a service as flags. One table serves `service create`, both forms of `service update` and the printed
 * differences.
 *
 * A setting is a single value, a list or a map. A single value has the same flag everywhere. Lists and maps follow Docker:
 * `--env` in `create`, and `--env-add` and `--env-rm` in an update.
 */
import { resolve } from 'node:path'
import { InvalidArgumentError } from 'commander'
import { splitWords } from '../../compose/words.js'
import type { ConfigUse, SecretUse } from '../../model/service.js'
import { count, cpus, duration, memoryBytes, pairOf, spreadOf } from '../flags.js'
import { commandText, durationText, memoryText } from '../print.js'
import { configUse, secretUse } from './payload-flag.js'

/** The context needed to parse a flag's value. */
export interface Surroundings {
  readonly cwd: string
  readonly env: Readonly<Record<string, string | undefined>>
}

interface Common {
  /** The flag without dashes. It also names the setting in printed differences. */
  readonly flag: string
  readonly placeholder: string
  readonly words: string
  /** The setting's path in a `ServiceSpec`. */
  readonly path: readonly string[]
}

export interface ValueSetting extends Common {
  readonly kind: 'value'
  /** The default, as text. */
  readonly fallback: string
  /** @throws {InvalidArgumentError} */
  readonly parse: (text: string, surroundings: Surroundings) => unknown
  readonly show: (value: unknown) => string
  readonly choices?: readonly string[]
  /** Values that clear the setting in an update. Without them a limit could never be removed. */
  readonly none?: readonly string[]
  /** The flag does not exist for `create` and `update --name`, which take the setting in another way. */
  readonly isUpdateOnly?: boolean
}

/** A repeatable flag. A map's items are pairs of key and value. */
export interface ListSetting extends Common {
  readonly kind: 'list' | 'map'
  readonly short?: string
  /** Returns undefined if the flag adds no item. @throws {InvalidArgumentError} */
  readonly parse: (text: string, surroundings: Surroundings) => unknown
  /** The name that `--…-rm` matches. `nameOf` takes it from an item, `nameIn` from the flag's value. */
  readonly nameOf: (item: unknown) => string
  readonly nameIn?: (text: string) => string
  /** Formats an item. Items with equal text count as equal. Values of variables are omitted, because they may be secrets. */
  readonly show: (item: unknown) => string
  /** The default items. */
  readonly fallback?: readonly unknown[]
}

export type Setting = ValueSetting | ListSetting

const asText = { parse: (text: string) => text, show: String }
const asCount = { parse: count, show: String }
const asCpus = { parse: cpus, show: String, none: ['0'] }
const asDuration = { parse: duration, show: (value: unknown) => durationText(Number(value)) }
const asMemory = { parse: memoryBytes, show: (value: unknown) => memoryText(Number(value)), none: ['0'] }
const asName = { parse: asText.parse, nameOf: String, show: String }
type Pair = readonly [key: string, value: string]
const ofPair = { nameOf: (item: unknown) => (item as Pair)[0] }

export const settings: readonly Setting[] = [
  {
    kind: 'value',
    flag: 'args',
    placeholder: '<command>',
    words: 'the new command in one text, quoted as in a shell; the same as -- COMMAND...',
    path: ['task', 'command'],
    fallback: 'none',
    parse: wordsOf,
    show: (value) => commandText(value as readonly string[]),
    isUpdateOnly: true,
  },
  {
    kind: 'value',
    flag: 'replicas',
    placeholder: '<n>',
    words: 'how many tasks to keep running',
    path: ['mode', 'replicas'],
    fallback: '1',
    ...asCount,
  },
  {
    kind: 'map',
    flag: 'env',
    short: '-e',
    placeholder: '<key=value>',
    words: 'environment variable; KEY alone takes the value of this shell',
    path: ['task', 'env'],
    parse: variable,
    ...ofPair,
    show: ofPair.nameOf,
  },
  {
    kind: 'list',
    flag: 'secret',
    placeholder: '<name[=target]>',
    words: 'give the tasks this secret, as a file named target; also source=NAME,target=FILE',
    path: ['task', 'secrets'],
    parse: secretUse,
    nameOf: (item) => (typeof item === 'string' ? item : (item as SecretUse).secret),
    show: (item) => (typeof item === 'string' ? item : useText((item as SecretUse).secret, item as SecretUse)),
  },
  {
    kind: 'list',
    flag: 'config',
    placeholder: '<name[=target]>',
    words: 'give the tasks this config, as a file at path target; also source=NAME,target=PATH',
    path: ['task', 'configs'],
    parse: configUse,
    nameOf: (item) => (typeof item === 'string' ? item : (item as ConfigUse).config),
    show: (item) => (typeof item === 'string' ? item : useText((item as ConfigUse).config, item as ConfigUse)),
  },
  {
    kind: 'list',
    flag: 'network',
    placeholder: '<name>',
    words: 'network the tasks belong to (default: default)',
    path: ['task', 'networks'],
    ...asName,
    fallback: ['default'],
  },
  {
    kind: 'value',
    flag: 'workdir',
    placeholder: '<dir>',
    words: 'working directory on the nodes; relative to this directory',
    path: ['task', 'workingDir'],
    fallback: "the peer's",
    parse: (text, { cwd }) => resolve(cwd, text),
    show: String,
    none: [''],
  },
  {
    kind: 'value',
    flag: 'stop-signal',
    placeholder: '<signal>',
    words: 'asks a task to stop',
    path: ['task', 'stopSignal'],
    fallback: 'SIGTERM',
    ...asText,
    none: [''],
  },
  {
    kind: 'value',
    flag: 'stop-grace-period',
    placeholder: '<duration>',
    words: 'between the stop signal and SIGKILL',
    path: ['task', 'stopGraceMs'],
    fallback: '10s',
    ...asDuration,
  },
  {
    kind: 'value',
    flag: 'self-fence-after',
    placeholder: '<duration>',
    words: 'stop a task when its node has reached no manager for this long',
    path: ['task', 'selfFenceAfterMs'],
    fallback: 'never',
    ...asDuration,
    none: ['0', '0s'],
  },
  {
    kind: 'value',
    flag: 'restart-condition',
    placeholder: '<when>',
    words: 'when to replace a task that ended',
    path: ['restart', 'when'],
    fallback: 'any',
    ...asText,
    choices: ['any', 'on-failure', 'none'],
  },
  {
    kind: 'value',
    flag: 'restart-delay',
    placeholder: '<duration>',
    words: 'before a replacement starts',
    path: ['restart', 'delayMs'],
    fallback: '5s',
    ...asDuration,
  },
  {
    kind: 'value',
    flag: 'restart-max-attempts',
    placeholder: '<n>',
    words: 'restarts per slot, 0 for no bound',
    path: ['restart', 'attemptsMax'],
    fallback: '0',
    ...asCount,
  },
  {
    kind: 'value',
    flag: 'restart-window',
    placeholder: '<duration>',
    words: 'count only restarts within it, 0s for all',
    path: ['restart', 'windowMs'],
    fallback: '0s',
    ...asDuration,
  },
  {
    kind: 'list',
    flag: 'constraint',
    placeholder: '<expression>',
    words: 'as node.labels.zone==eu; all must hold',
    path: ['placement', 'constraints'],
    parse: asText.parse,
    nameOf: (item) => constraintText(String(item)),
    nameIn: constraintText,
    show: (item) => constraintText(String(item)),
  },
  {
    kind: 'list',
    flag: 'placement-pref',
    placeholder: '<spread=attribute>',
    words: 'as spread=node.labels.zone',
    path: ['placement', 'spread'],
    parse: spreadOf,
    nameOf: String,
    nameIn: spreadOf,
    show: (item) => `spread=${String(item)}`,
  },
  {
    kind: 'value',
    flag: 'replicas-max-per-node',
    placeholder: '<n>',
    words: 'at most this many tasks on one node, 0 for no bound',
    path: ['placement', 'maxPerNode'],
    fallback: '0',
    ...asCount,
  },
  {
    kind: 'value',
    flag: 'reserve-cpu',
    placeholder: '<cpus>',
    words: 'CPUs set aside for each task, as 0.5',
    path: ['task', 'resources', 'reserve', 'cpus'],
    fallback: 'none',
    ...asCpus,
  },
  {
    kind: 'value',
    flag: 'reserve-memory',
    placeholder: '<amount>',
    words: 'memory set aside for each task, as 64M',
    path: ['task', 'resources', 'reserve', 'memoryBytes'],
    fallback: 'none',
    ...asMemory,
  },
  {
    kind: 'value',
    flag: 'limit-cpu',
    placeholder: '<cpus>',
    words: 'recorded; the process driver does not enforce it',
    path: ['task', 'resources', 'limit', 'cpus'],
    fallback: 'none',
    ...asCpus,
  },
  {
    kind: 'value',
    flag: 'limit-memory',
    placeholder: '<amount>',
    words: 'recorded; the process driver does not enforce it',
    path: ['task', 'resources', 'limit', 'memoryBytes'],
    fallback: 'none',
    ...asMemory,
  },
  {
    kind: 'map',
    flag: 'label',
    placeholder: '<key=value>',
    words: 'label of the service',
    path: ['labels'],
    parse: pairOf,
    ...ofPair,
    show: (item) => (item as Pair).join('='),
  },
  {
    kind: 'value',
    flag: 'driver',
    placeholder: '<name>',
    words: 'what runs the tasks',
    path: ['task', 'driver'],
    fallback: 'process',
    ...asText,
    none: [''],
  },
]

/** @throws {InvalidArgumentError} */
function wordsOf(text: string): readonly string[] {
  const split = splitWords(text)
  if (!split.ok) throw new InvalidArgumentError(`Expected a command line: ${split.why}.`)
  if (split.words.length === 0) throw new InvalidArgumentError('Expected a command, got an empty text.')
  return split.words
}

/** Parses `KEY=VALUE`. `KEY` alone takes the shell's value, and yields undefined if the variable is not set. */
function variable(text: string, { env }: Surroundings): Pair | undefined {
  const equals = text.indexOf('=')
  if (equals >= 0) return [text.slice(0, equals), text.slice(equals + 1)]
  const value = env[text]
  return value === undefined ? undefined : [text, value]
}

/** Spaces around the operator mean nothing. */
function constraintText(text: string): string {
  return text.trim().replace(/\s*(==|!=)\s*/, '$1')
}

function useText(name: string, { target = name }: { readonly target?: string }): string {
  return target === name ? name : `${name}=${target}`
}
