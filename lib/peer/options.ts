/** The options of `createPeer`, with their validation and defaults. */

import { join, resolve } from 'node:path'
import * as v from 'valibot'
import { abortable } from '../base/async/abort.js'
import { dayMs } from '../base/clock.js'
import { messageOf, SkeinError } from '../base/errors.js'
import { makeId } from '../base/ids.js'
import type { Logger } from '../base/logger.js'
import { invalidLoggerMessage, isLogger, safeLogger, stderrLogger } from '../base/loggers.js'
import type { Random } from '../base/random.js'
import { nearest } from '../base/text/nearest.js'
import { checkMachines } from '../features/machines/index.js'
import { type DashboardOptions, dashboardKeysMessage, dashboardOptionsSchema } from '../model/dashboard-options.js'
import { checkLabels, checkNodeName } from '../model/nodes/check-node.js'
import { driverAbilities } from '../model/nodes/driver-abilities.js'
import { declaredIds, type GenericIds } from '../model/nodes/generic.js'
import type { Availability } from '../model/nodes/node.js'
import { type VotingRule, votersMax } from '../model/nodes/voting.js'
import { isAddressRange } from '../model/traffic/address-ranges.js'
import type { AcmeOptions, HttpPorts } from '../model/traffic/http-route.js'
import { integerInRange, mapOf } from '../model/validate.js'
import type { AnyMachine, MachineMaker } from '../protocol/contract/apps/machines.js'
import { inlineDriver } from '../runtime/drivers/inline/inline-driver.js'
import { driverProblem, type MinimalDriver } from '../runtime/drivers/minimal-driver.js'
import { processDriver } from '../runtime/drivers/process/process-driver.js'
import { listenNone } from './address/listen.js'
import type { ThreadOptions } from './thread-options.js'

/** Where a peer keeps its state, how it finds its cluster, and what it can run. */
export interface PeerOptions extends ThreadOptions {
  /**
   * The data directory, for Raft state and keys. If omitted, state is kept in memory, which suits tests and disposable workers.
   * With `NODE_ENV=production`, a peer that bootstraps a cluster alone needs it, or the label `skein.in-memory=true`.
   * Managers without a persistent disk are a preview feature; see docs/reference/stability.md.
   */
  readonly dir?: string | undefined
  /**
   * `skein://TOKEN@host:port[,host:port]`, or a function that returns it. If omitted, the peer restarts from `dir` or bootstraps a
   * cluster. With `NODE_ENV=production`, a new peer rejects `join: undefined`.
   */
  readonly join?: string | (() => Promise<string>) | undefined
  /**
   * The number of processes, 1 to 15, that bootstrap the cluster together. They may start in any order, and wait for each other.
   * Needs `join` with a bootstrap token (`skein token new`). The peer only joins if the cluster exists, if that token is over a
   * day old, or with any other token.
   */
  readonly expect?: number | undefined
  /**
   * host:port to listen on; port 0 takes a free one. Default 127.0.0.1:0; a restarted peer reuses its last port if it can.
   * A new manager whose join string is not on loopback defaults to the address that routes there. With `expect`, it takes
   * this machine's address and port from the join string, if that names it and others.
   * `none`: a worker that opens no port and makes only outbound connections, behind NAT or a firewall.
   */
  readonly listen?: string | undefined
  /**
   * host:port at which others reach this peer; port 0 means the listening port. Default: the listening address. For a wildcard,
   * the peer picks an address of this machine and follows it when it changes.
   */
  readonly advertise?: string | undefined
  /** Set to false to open no UDP port. Dead hosts are then detected a little later. Default true. */
  readonly datagrams?: boolean | undefined
  /** The IP address on which this node opens the published ports that name no address. Default: all addresses. */
  readonly publishAddress?: string | undefined
  /** The port on which this node serves HTTP routes, while there are any. 0 disables it. Default 80. */
  readonly httpPort?: number | undefined
  /** The port on which this node serves HTTPS routes, while there are any. 0 disables it. Default 443. */
  readonly httpsPort?: number | undefined
  /** Addresses and CIDR ranges of load balancers whose forwarded headers and PROXY protocol this node trusts. Default: none. */
  readonly trustedProxies?: readonly string[] | undefined
  /** The certificate authority for routes with `tls: 'acme'`. Give it to every manager. */
  readonly acme?: AcmeOptions | undefined
  /** Passes the traffic of services to other nodes without encryption, if they have this option too. Default false. */
  readonly trustedNetwork?: boolean | undefined
  /**
   * Encrypts the keys in `dir`, which protect a manager's log and tables; see `skein lock`. If omitted, anyone who can read the
   * directory can read the keys.
   */
  readonly passphrase?: string | (() => Promise<string>) | undefined
  /** The node's name: 1 to 63 of [a-zA-Z0-9._-], unique in the cluster. Default: the hostname with a random suffix. */
  readonly name?: string | undefined
  /** Node labels for placement constraints, at most 4 KiB in total when joining. An operator may add more later. */
  readonly labels?: Readonly<Record<string, string>> | undefined
  /**
   * Countable resources that tasks can reserve here, by kind: their ids, or a count n for the ids 0 to n - 1. For example
   * `{ gpu: 2 }`. Give it at every start. See docs/guides/placement.md.
   */
  readonly genericResources?: Readonly<Record<string, number | readonly string[]>> | undefined
  /** Applies only at the first join; operators change it later. Managers run tasks too unless drained. Default 'active'. */
  readonly availability?: Availability | undefined
  /**
   * How many managers vote; the others are standbys. With the default, `'auto'`, the votes follow the running managers, so that
   * instances can come and go. On fixed hosts, give their number (1 to 15) or `'all'`: a stopped manager then keeps its vote, and
   * any majority can start again. Give every manager the same value.
   */
  readonly managers?: number | 'auto' | 'all' | undefined
  /**
   * A list, or the URL or absolute path of a module whose default export is that list. `thread` needs the module.
   * Default: the process driver, and inline with no functions.
   */
  readonly drivers?: readonly MinimalDriver[] | URL | string | undefined
  /**
   * The app's state machines by name. Give them to every peer that is or may become a manager. An object serves `default`, and a
   * function makes one for each namespace. See docs/guides/state-machines.md.
   */
  readonly machines?: Readonly<Record<string, AnyMachine | MachineMaker>> | undefined
  /** Makes `tasks: 'keep'` the default of every stop, also by `signal` or after a failure. The proxy then outlives the peer too. Has no effect without `dir`. */
  readonly keepTasks?: boolean | undefined
  /**
   * Log retention for each service on this node, which also applies after the tasks are gone. `keepMs` is from one second, by default a week.
   * `bytesMax` is from 1 MiB, by default 100 MiB. See docs/guides/logs.md.
   */
  readonly logs?: { readonly keepMs?: number | undefined; readonly bytesMax?: number | undefined } | undefined
  /**
   * Receives the peer's log messages. Default: warnings and errors go to stderr, at most ten lines in ten seconds, and everything
   * to `DEBUG=skein:*`.
   */
  readonly logger?: Logger | undefined
  /** Serves the dashboard; sign in with `peer.dashboard.link()` or an access key. */
  readonly dashboard?: DashboardOptions | undefined
  /** Serves /metrics, /livez, /readyz and /servingz on host:port, without authentication. */
  readonly monitoring?: { readonly listen: string } | undefined
  /** Stops the peer when aborted. */
  readonly signal?: AbortSignal | undefined
  /**
   * Milliseconds per Raft tick (10..1,000), and ticks without a leader before an election (3..100). An unresponsive leader is
   * replaced after about electionTicks × tickMs. Default: 20 ticks of 50 ms. If you set only one, the other is 100 ms or 10 ticks.
   */
  readonly timing?: { readonly tickMs?: number | undefined; readonly electionTicks?: number | undefined } | undefined
}

export interface ResolvedPeerOptions {
  readonly dir: string | undefined
  readonly join: string | (() => Promise<string>) | undefined
  /** Also true for `join: undefined`, as from an unset variable. */
  readonly isJoinGiven: boolean
  readonly expect: number | undefined
  readonly passphrase: string | (() => Promise<string>) | undefined
  readonly listen: string | undefined
  readonly advertise: string | undefined
  readonly datagrams: boolean
  readonly publishAddress: string | undefined
  readonly httpPorts: HttpPorts
  readonly trustedProxies: readonly string[]
  readonly acme: AcmeOptions | undefined
  readonly trustedNetwork: boolean
  readonly name: string
  /** False if `name` was generated. */
  readonly isNamed: boolean
  readonly labels: Readonly<Record<string, string>>
  readonly genericResources: GenericIds
  readonly availability: Availability
  /** False if `availability` was not given. */
  readonly isAvailabilityExplicit: boolean
  readonly votingRule: VotingRule
  readonly drivers: readonly MinimalDriver[]
  readonly machines: ReadonlyMap<string, AnyMachine | MachineMaker>
  readonly keepTasks: boolean
  readonly logs: { readonly keepMs: number; readonly bytesMax: number }
  readonly dashboard: PeerOptions['dashboard']
  readonly monitoring: PeerOptions['monitoring']
  readonly logger: Logger
  readonly signal: AbortSignal | undefined
  readonly tickMs: number
  readonly electionTicks: number
}

const address = v.pipe(
  v.string(),
  v.regex(/^(\[[^\]]+\]|[^:[\]]+):\d{1,5}$/, 'expected host:port, such as 127.0.0.1:7470 or [::1]:0'),
)
const integer = (from: number, to: number) =>
  v.pipe(
    v.number(),
    v.integer(`expected an integer from ${from} to ${to}`),
    v.minValue(from, `expected at least ${from}`),
    v.maxValue(to, `expected at most ${to}`),
  )
const portNumber = v.pipe(
  v.number(),
  v.check((port) => Number.isInteger(port) && port >= 0 && port <= 65_535, 'expected a port from 0 to 65535'),
)

const timing = v.strictObject({ tickMs: v.optional(integer(10, 1_000)), electionTicks: v.optional(integer(3, 100)) })
const keyIdMessage = 'expected the key identifier from the authority (--acme-eab-kid)'
const hmacKeyMessage = 'expected the HMAC key from the authority, in base64url (--acme-eab-hmac-key, or SKEIN_ACME_EAB_HMAC_KEY)'
const dnsCommandMessage = 'expected a program and its arguments, as a list such as ["/usr/local/bin/dns-hook"]'

const schema = v.strictObject({
  dir: v.optional(v.pipe(v.string(), v.nonEmpty('expected a path'))),
  join: v.optional(
    v.union([v.string(), v.function()], ({ input }) => {
      return `expected a join string or a function that gives one${input instanceof Promise ? ', got a promise; await it first' : ''}`
    }),
  ),
  passphrase: v.optional(
    v.union(
      [v.pipe(v.string(), v.nonEmpty('expected a passphrase')), v.function()],
      'expected a text or a function that gives one',
    ),
  ),
  expect: v.optional(integer(1, 15)),
  listen: v.optional(
    v.union([v.literal(listenNone), address], `expected host:port, such as 127.0.0.1:7470 or [::1]:0, or ${listenNone}`),
  ),
  advertise: v.optional(address),
  datagrams: v.optional(v.boolean('expected true or false')),
  name: v.optional(v.string()),
  labels: v.optional(mapOf(v.string(), v.string('expected a text'))),
  genericResources: v.optional(v.unknown()),
  availability: v.optional(v.picklist(['active', 'pause', 'drain'])),
  managers: v.optional(
    v.union([v.picklist(['auto', 'all']), integer(1, votersMax)], `expected 'auto', 'all' or a number from 1 to ${votersMax}`),
  ),
  machines: v.optional(v.unknown()),
  thread: v.optional(v.unknown()),
  hangMs: v.optional(v.unknown()),
  keepTasks: v.optional(v.boolean()),
  logs: v.optional(
    v.strictObject({
      keepMs: v.optional(integer(1_000, Number.MAX_SAFE_INTEGER)),
      bytesMax: v.optional(integer(1024 ** 2, Number.MAX_SAFE_INTEGER)),
    }),
  ),
  drivers: v.optional(
    v.array(
      v.pipe(
        v.custom<MinimalDriver>(
          (value) => driverProblem(value) === undefined,
          ({ input }) => driverProblem(input) ?? '',
        ),
        v.rawCheck(({ dataset, addIssue }) => {
          const { issues } = v.safeParse(
            v.optional(v.array(v.picklist(driverAbilities))),
            dataset.typed ? dataset.value.abilities : [],
          )
          if (issues)
            addIssue({ message: `abilities: expected a list of ${driverAbilities.join(', ')}`, received: issues[0].received })
        }),
      ),
    ),
  ),
  logger: v.optional(v.custom<Logger>(isLogger, invalidLoggerMessage)),
  dashboard: v.optional(dashboardOptionsSchema),
  monitoring: v.optional(v.strictObject({ listen: address })),
  signal: v.optional(v.instance(AbortSignal)),
  timing: v.optional(timing),
  publishAddress: v.optional(v.pipe(v.string(), v.ip('expected an IP address'))),
  httpPort: v.optional(portNumber),
  httpsPort: v.optional(portNumber),
  trustedProxies: v.optional(
    v.pipe(
      v.array(v.pipe(v.string(), v.check(isAddressRange, 'expected an IP address, or a range such as 10.0.0.0/8'))),
      v.maxLength(1_000, 'expected at most 1000 ranges'),
    ),
  ),
  acme: v.optional(
    v.strictObject({
      directory: v.pipe(v.string(), v.url('expected the URL of an ACME directory')),
      email: v.optional(v.pipe(v.string(), v.includes('@', 'expected an email address'))),
      externalAccount: v.optional(
        v.strictObject(
          {
            keyId: v.pipe(v.string(keyIdMessage), v.nonEmpty(keyIdMessage)),
            hmacKey: v.pipe(v.string(hmacKeyMessage), v.regex(/^[-\w+/]+={0,2}$/, hmacKeyMessage)),
          },
          'expected keyId and hmacKey',
        ),
      ),
      dnsCommand: v.optional(
        v.pipe(
          v.array(v.pipe(v.string(dnsCommandMessage), v.excludes('\0', dnsCommandMessage)), dnsCommandMessage),
          v.check(([program]) => Boolean(program), dnsCommandMessage),
        ),
      ),
      dnsTimeoutMs: v.optional(integerInRange(1, 3_600_000, 'milliseconds')),
      dnsWaitMs: v.optional(integerInRange(0, 3_600_000, 'milliseconds')),
    }),
  ),
  trustedNetwork: v.optional(v.boolean('expected true or false')),
})

/** Validates every option and fills in the defaults. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function resolvePeerOptions(options: PeerOptions, hostname: string, random: Random): ResolvedPeerOptions {
  const result = v.safeParse(schema, options)
  if (!result.success) {
    const issue = result.issues[0]
    const option = v.getDotPath(issue) ?? 'options'
    // Errors get logged and forwarded, so omit the value: it may be a secret, whatever its type.
    if (
      option === 'join' ||
      option === 'passphrase' ||
      /^(?:acme\.(?:externalAccount|dnsCommand)|dashboard\.tls)(\.|$)/.test(option)
    )
      throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${option}: ${issue.message}`, { option })
    const message = issue.type === 'strict_object' ? unknownOption(option) : `${issue.message}, got ${issue.received}`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${option}: ${message}`, { option, got: issue.received })
  }
  // Validate as the store does. When bootstrapping, a rejected first node record would leave no cluster.
  if (options.name !== undefined) checkedAs('name', options.name, checkNodeName)
  checkedAs('labels', options.labels ?? {}, checkLabels)
  if (options.listen === listenNone && options.advertise !== undefined) {
    const message = `advertise: a peer that listens nowhere is reached nowhere; leave it out, or give listen an address`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'advertise', got: options.advertise })
  }
  if (options.expect !== undefined && options.join === undefined) {
    const message =
      "expect: needs a join string, but join is undefined; if it comes from an environment variable, set that in this shell. The form is skein://TOKEN@host:port,host:port, with a token from skein token new and the peers' addresses"
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'expect', got: options.expect })
  }
  // Resolve the path now, because the app may change its working directory.
  const dir = options.dir === undefined ? undefined : resolve(options.dir)
  const drivers = result.output.drivers ?? defaultDrivers(dir)
  const duplicate = drivers.find(({ name }, at) => drivers.findIndex((other) => other.name === name) !== at)
  if (duplicate !== undefined) {
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `drivers: two are named ${duplicate.name}; give each its own name`, {
      option: 'drivers',
      got: duplicate.name,
    })
  }
  return Object.freeze({
    dir,
    join: options.join,
    isJoinGiven: 'join' in options,
    expect: options.expect,
    passphrase: options.passphrase,
    listen: options.listen,
    advertise: options.advertise,
    // `listen: 'none'` opens no port, not even for UDP.
    datagrams: options.listen !== listenNone && (options.datagrams ?? true),
    publishAddress: options.publishAddress,
    httpPorts: { http: options.httpPort ?? 80, https: options.httpsPort ?? 443 },
    trustedProxies: options.trustedProxies ?? [],
    acme: options.acme,
    trustedNetwork: options.trustedNetwork ?? false,
    name: options.name ?? generateNodeName(hostname, random),
    isNamed: options.name !== undefined,
    labels: options.labels ?? {},
    genericResources: checkedAs('genericResources', options.genericResources ?? {}, declaredIds),
    availability: options.availability ?? 'active',
    isAvailabilityExplicit: options.availability !== undefined,
    votingRule: options.managers ?? 'auto',
    drivers,
    machines: checkMachines(options.machines === undefined ? {} : options.machines),
    keepTasks: options.keepTasks === true && dir !== undefined,
    logs: { keepMs: options.logs?.keepMs ?? 7 * dayMs, bytesMax: options.logs?.bytesMax ?? 100 * 1024 ** 2 },
    logger: options.logger === undefined ? stderrLogger() : safeLogger(options.logger),
    dashboard: options.dashboard,
    monitoring: options.monitoring,
    signal: options.signal,
    ...resolveTiming(options.timing),
  })
}

function unknownOption(path: string): string {
  if (/^logs(\.|$)/.test(path)) return 'expected { keepMs, bytesMax } and no other key'
  if (/^dashboard(\.|$)/.test(path)) return dashboardKeysMessage
  if (/^monitoring(\.|$)/.test(path)) return "expected { listen: 'host:port' } and no other key"
  const { entries } = path.startsWith('timing.') ? timing : path.startsWith('acme.') ? schema.entries.acme.wrapped : schema
  const known = Object.keys(entries)
  const near = nearest(path.replace(/^(timing|acme)\./, ''), known)
  return `unknown option; ${near === undefined ? '' : `did you mean ${near}? `}known are ${known.join(', ')}`
}

/** Runs `check` on an option's value, and rethrows its error as ERR_SKEIN_INVALID_OPTION. */
export function checkedAs<T>(option: string, value: unknown, check: (value: unknown, path: string) => T): T {
  try {
    return check(value, option)
  } catch (cause) {
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', messageOf(cause), { option, got: value }, { cause })
  }
}

/** The default node name. */
export function generateNodeName(hostname: string, random: Random): string {
  return `${nameOfHost(hostname)}-${makeId(random).slice(0, 4)}`
}

/** Turns a host name into a valid prefix for a node name. */
function nameOfHost(hostname: string): string {
  const plain = hostname.replace(/[^a-zA-Z0-9._-]/g, '-').replace(/^[^a-zA-Z0-9]+/, '')
  return plain.slice(0, 50) || 'node'
}

export function defaultDrivers(dir: string | undefined): readonly MinimalDriver[] {
  return [processDriver(dir === undefined ? {} : { dir: join(dir, 'tasks') }), inlineDriver({ functions: {} })]
}

/**
 * Resolves the `passphrase` option.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION if its function returns nothing, which would silently leave the keys unencrypted
 */
export async function resolvePassphraseOption(
  passphrase: ResolvedPeerOptions['passphrase'],
  signal: AbortSignal,
): Promise<string | undefined> {
  if (typeof passphrase !== 'function') return passphrase
  const value: unknown = await abortable(Promise.resolve(passphrase()), signal, 'passphrase')
  if (typeof value === 'string' && value !== '') return value
  const message = 'passphrase: its function did not return a non-empty string; leave the option out to keep the keys unencrypted'
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'passphrase' })
}

/**
 * Resolves the `join` option. Its function may return nothing only on a restart; a new peer would bootstrap a cluster by
 * accident.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export async function resolveJoinOption(
  join: ResolvedPeerOptions['join'],
  isRestart: boolean,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (typeof join !== 'function') return join
  const value: unknown = await abortable(Promise.resolve(join()), signal, 'join')
  if (typeof value === 'string' && value !== '') return value
  if (isRestart) return undefined
  const message = 'join: its function did not return a non-empty string; leave the option out to bootstrap a cluster'
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'join' })
}

/** Short ticks start an election soon after the timeout has passed. */
function resolveTiming({ tickMs, electionTicks }: PeerOptions['timing'] = {}): { tickMs: number; electionTicks: number } {
  if (tickMs === undefined && electionTicks === undefined) return { tickMs: 50, electionTicks: 20 }
  return { tickMs: tickMs ?? 100, electionTicks: electionTicks ?? 10 }
}
