import { existsSync } from 'node:fs'
import { type Command, Option } from 'commander'
import { deferred } from '../../../base/async/deferred.js'
import { messageOf, SkeinError } from '../../../base/errors.js'
import type { Logger } from '../../../base/logger.js'
import { debugLogger, logLine } from '../../../base/loggers.js'
import { visible } from '../../../base/text/visible.js'
import { allNamespaces } from '../../../model/tenants/namespace.js'
import { whyNotAsRoot } from '../../../peer/directory/owner.js'
import type { PeerOptions } from '../../../peer/options.js'
import { allOptions } from '../command.js'
import { addEngineFlags, type EngineFlags, engineOptions, rememberEngine } from '../engine-flags.js'
import { exitCodeOf, exitCodes } from '../exit-codes.js'
import { sayFailure } from '../failure.js'
import { count, duration, gathered, hostPort, listenAt, longDuration, memoryBytes, pair, pairOf } from '../flags.js'
import { journalLine, leaderLine } from '../journal.js'
import { addKubernetesFlags, type KubernetesFlags, kubernetesOptions } from '../kubernetes-flags.js'
import { deservesRestart, noRestartHelps } from '../restart.js'
import { wordsOf } from '../service-spec/setting.js'
import { dataDir, passphraseIn } from '../session.js'
import { readyNotifier } from '../systemd.js'
import type { CliSignal, CliWorld, PeerHandle } from '../world.js'
import { addRestoreFlags, type RestoreFlags, targetOf } from './data/rebuild.js'

interface UpOptions extends EngineFlags, KubernetesFlags, RestoreFlags {
  readonly restoreNodes?: number
  readonly dir?: string
  readonly listen?: string
  readonly advertise?: string
  readonly http?: string
  readonly join?: string
  readonly name?: string
  readonly label?: Readonly<Record<string, string>>
  readonly genericResource?: Readonly<Record<string, string>>
  readonly availability?: 'active' | 'pause' | 'drain'
  readonly managers?: number
  readonly datagrams: boolean
  readonly publishAddress?: string
  readonly httpPort?: number
  readonly httpsPort?: number
  readonly logKeep?: number
  readonly logSize?: number
  readonly trustedProxy?: readonly string[]
  readonly acmeDirectory?: string
  readonly acmeEmail?: string
  readonly acmeEabKid?: string
  readonly acmeEabHmacKey?: string
  readonly acmeDnsCommand?: readonly string[]
  readonly acmeDnsTimeout?: number
  readonly acmeDnsWait?: number
  readonly trustedNetwork?: true
  readonly expect?: number
  readonly invite?: boolean
  readonly format?: string
}

export function addUpCommand(program: Command, world: CliWorld, finish: (code: number) => void): void {
  addRestoreFlags(addKubernetesFlags(addEngineFlags(program.command('up'))))
    .option('--restore-nodes <number>', 'with --restore: place the volumes once this many nodes are ready (default 1)', count)
    .description('run a peer here until it is told to stop: it comes back from its directory, else joins, else founds a cluster')
    .option('--dir <dir>', 'where its votes, log and keys live (env SKEIN_DIR, default ./.skein)')
    .option(
      '--listen <host:port>',
      'where links arrive; port 0 takes a free one (default 127.0.0.1:0); none: a worker that only dials out',
      listenAt,
    )
    .option('--advertise <host:port>', 'where others reach it (default: where it listens)', hostPort)
    .option('--http <host:port>', 'serve /metrics, /livez, /readyz and /servingz there, without authentication', hostPort)
    .option('--join <string>', 'join string of a cluster, skein://TOKEN@host:port (env SKEIN_JOIN)')
    .option('--expect <number>', 'identical peers that found the cluster together; needs --join with a founding token', count)
    .option('--name <name>', "unique in the cluster (default: the host's name with a random ending)")
    .option('--label <key=value>', 'label of the node; may be repeated', pair)
    .option('--generic-resource <kind=count|ids>', 'what tasks can reserve here, as gpu=2 or gpu=ID,ID; may be repeated', joined)
    .addOption(new Option('--availability <state>', 'for tasks (default active)').choices(['active', 'pause', 'drain']))
    .option('--managers <number>', 'voters to keep among the managers, the others are spare (default: all vote)', count)
    .option('--publish-address <ip>', 'where it opens published ports (default: all addresses)')
    .option('--http-port <port>', 'where it serves HTTP routes; 0 for nowhere (default 80)', count)
    .option('--https-port <port>', 'the same for HTTPS (default 443)', count)
    .option(
      '--trusted-proxy <range>',
      'believe the forwarded headers and PROXY protocol of this address or CIDR range; may be repeated',
      gathered,
    )
    .option('--acme-directory <url>', 'order certificates from this authority, and accept its terms')
    .option('--acme-email <address>', 'the contact for that authority')
    .option('--acme-eab-kid <id>', 'the key identifier of an external account at that authority')
    .option('--acme-eab-hmac-key <key>', "that account's key; other users can see it, so prefer env SKEIN_ACME_EAB_HMAC_KEY")
    .option('--acme-dns-command <command>', 'sets DNS records for wildcard certificates; it runs without a shell', wordsOf)
    .option('--acme-dns-timeout <duration>', 'how long one run of that command may take (default 2m)', duration)
    .option('--acme-dns-wait <duration>', 'the time for a new record to reach all name servers (default 30s)', duration)
    .option('--log-keep <duration>', "how long this node keeps each service's output (default 7d)", longDuration)
    .option('--log-size <size>', "how much it keeps of each service's output (default 100MiB)", memoryBytes)
    .option('--trusted-network', 'do not encrypt the traffic of services to nodes with the same flag')
    .option('--no-datagrams', 'links only, no UDP on the port it listens on')
    .option('--invite', 'print the join strings even without a terminal; anyone who reads that output can join')
    .addOption(new Option('--format <format>', 'json: one JSON object a line').choices(['table', 'json', 'jsonl']))
    .addHelpText(
      'after',
      '\nWith SKEIN_PASSPHRASE its keys are sealed by that passphrase. It exits 0 when it was told to stop and stopped, 1 when it could not start or failed, 78 when it would fail again however often it is started, 2 for wrong flags. A second Ctrl-C stops at once.',
    )
    .action(async (_options: unknown, command: Command) => finish(await up(world, allOptions(command) as UpOptions)))
}

async function up(world: CliWorld, options: UpOptions): Promise<number> {
  // Hide the join token from the process list, which every user of this host can read.
  if (options.join !== undefined) world.setTitle('skein up')
  const format = options.format === 'json' || options.format === 'jsonl' ? 'json' : 'text'
  const told = deferred<CliSignal>()
  const starting = new AbortController()
  const ended = new AbortController()
  let isRunning = false
  const forget = world.onSignal((signal) => {
    if (signal === 'unwritable') return // output is lost, but the tasks keep running
    told.resolve(signal)
    if (!isRunning) starting.abort()
  })
  try {
    const dir = dataDir(world, options)
    const notAsRoot = await whyNotAsRoot(dir)
    if (notAsRoot !== undefined) throw new SkeinError('ERR_SKEIN_DIR_UNUSABLE', notAsRoot, { dir })
    const notifyReady = readyNotifier(world)
    const all = {
      ...peerOptions(world, options, dir, starting.signal),
      ...((await kubernetesOptions(options)) ?? (await engineOptions(world, options, dir))),
    }
    const target = targetOf(world, options)
    const restoreData =
      target && (await (await import('./data/rebuild-here.js')).prepareRebuild(world, target, { ...all, dir }, options))
    const isFounding = all.join === undefined && !existsSync(`${dir}/identity.json`)
    // A boot must not wait for a quorum, because the other managers may be away for long.
    const peer = await world.createPeer({ ...all, logger: warningsTo(world, notifyReady) })
    if (!options.kubernetes) await rememberEngine(world, options, dir)
    notifyReady()
    await sayReady(world, peer, dir, format, options.invite ?? false)
    if (isFounding && format === 'text') world.stdout.write('  it has founded this cluster, because it had no join string\n')
    if (peer.role === 'manager') void keepJournal(world, peer, ended.signal)
    void restoreData?.(peer, ended.signal)
    isRunning = true
    const first = await Promise.race([told.promise, peer.ended.then((error) => ({ error }))])
    if (typeof first === 'object') {
      if (first.error !== undefined) return failed(world, first.error, format)
    } else {
      world.stderr.write(`${first}: stopping; once more to stop at once\n`)
      ended.abort() // keep this peer's own shutdown out of the journal
      const shutdownTimeoutMs = await world.shutdownTimeoutMs?.()
      if (shutdownTimeoutMs !== undefined)
        world.stderr.write('the host is shutting down: moving stateless tasks to other nodes\n')
      await peer.stop({ shutdownTimeoutMs })
    }
    if (format === 'json') world.stdout.write(`${JSON.stringify({ event: 'stopped', id: peer.id })}\n`)
    return exitCodes.done
  } catch (error) {
    if (starting.signal.aborted) return exitCodes.interrupted // interrupted during startup
    return failed(world, error, format)
  } finally {
    ended.abort()
    forget()
  }
}

/**
 * Logs elections, node changes and task failures with timestamps. Never rejects. Only managers do this: sending every event to
 * every worker would cost too much.
 */
async function keepJournal(world: CliWorld, peer: PeerHandle, signal: AbortSignal): Promise<void> {
  const say = (line: string | undefined): void => {
    if (line !== undefined && !signal.aborted)
      world.stderr.write(`${new Date(world.clock.wallMs()).toISOString()} ${visible(line)}\n`)
  }
  peer.on('leader', ({ leader, term }) => say(leaderLine(leader && (peer.status().leaderName ?? leader), term)))
  try {
    for await (const change of peer.namespace(allNamespaces).watch({ kinds: ['node', 'task'], signal })) say(journalLine(change))
  } catch (error) {
    if (!signal.aborted) say(`the journal of this cluster ends: ${messageOf(error)}`)
  }
}

function peerOptions(world: CliWorld, options: UpOptions, dir: string, signal: AbortSignal): PeerOptions {
  const { SKEIN_JOIN } = world.env
  const passphrase = passphraseIn(world)
  const join = options.join ?? SKEIN_JOIN
  // An empty value usually comes from an unset shell variable. Ignoring it would make each peer found its own cluster.
  if (options.join === undefined && SKEIN_JOIN === '')
    throw new SkeinError(
      'ERR_SKEIN_INVALID_OPTION',
      'join: SKEIN_JOIN is set and empty; give a join string, or unset it to found a cluster',
      {
        option: 'join',
        got: '',
      },
    )
  return {
    dir,
    signal,
    ...(join === undefined ? {} : { join }),
    ...(passphrase === undefined ? {} : { passphrase }),
    ...(options.listen === undefined ? {} : { listen: options.listen }),
    ...(options.advertise === undefined ? {} : { advertise: options.advertise }),
    ...(options.http !== undefined && { monitoring: { listen: options.http } }),
    ...(options.name === undefined ? {} : { name: options.name }),
    ...(options.label === undefined ? {} : { labels: options.label }),
    ...(options.genericResource && { genericResources: genericOf(options.genericResource) }),
    ...(options.availability === undefined ? {} : { availability: options.availability }),
    ...(options.expect === undefined ? {} : { expect: options.expect }),
    ...(options.managers === undefined ? {} : { managers: options.managers }),
    ...(options.publishAddress !== undefined && { publishAddress: options.publishAddress }),
    ...(options.httpPort !== undefined && { httpPort: options.httpPort }),
    ...(options.httpsPort !== undefined && { httpsPort: options.httpsPort }),
    ...((options.logKeep ?? options.logSize) !== undefined && {
      logs: {
        ...(options.logKeep !== undefined && { keepMs: options.logKeep }),
        ...(options.logSize !== undefined && { bytesMax: options.logSize }),
      },
    }),
    ...(options.trustedProxy && { trustedProxies: options.trustedProxy.flatMap((list) => list.split(',')) }),
    ...acmeOf(options, world.env),
    ...(options.trustedNetwork && { trustedNetwork: true }),
    ...(options.keepTasks && { keepTasks: true }),
    ...(options.datagrams ? {} : { datagrams: false }),
  }
}

/** `KIND=VALUE`, gathered over repeats. The values of one kind are joined with commas. */
function joined(text: string, before: Readonly<Record<string, string>> = {}): Readonly<Record<string, string>> {
  const [given, value] = pairOf(text)
  const kind = given.toLowerCase()
  return { ...before, [kind]: Object.hasOwn(before, kind) ? `${before[kind]},${value}` : value }
}

/** A single number is a count. With a comma after it, it is an id. */
function genericOf(flags: Readonly<Record<string, string>>): NonNullable<PeerOptions['genericResources']> {
  const read = (value: string) => (/^\d+$/.test(value) ? Number(value) : value.split(',').filter(Boolean))
  return Object.fromEntries(Object.entries(flags).map(([kind, value]) => [kind, read(value)]))
}

function acmeOf(options: UpOptions, env: CliWorld['env']): Pick<PeerOptions, 'acme'> {
  if (!Object.keys(options).some((flag) => flag.startsWith('acme'))) return {}
  const { acmeEabKid: keyId = '', acmeEabHmacKey: hmacKey = env.SKEIN_ACME_EAB_HMAC_KEY ?? '' } = options
  const { acmeDnsCommand: dnsCommand, acmeDnsTimeout: dnsTimeoutMs, acmeDnsWait: dnsWaitMs } = options
  return {
    acme: {
      directory: options.acmeDirectory ?? '',
      email: options.acmeEmail,
      ...(keyId + hmacKey !== '' && { externalAccount: { keyId, hmacKey } }),
      ...(dnsCommand && { dnsCommand }),
      ...(dnsTimeoutMs !== undefined && { dnsTimeoutMs }),
      ...(dnsWaitMs !== undefined && { dnsWaitMs }),
    },
  }
}

/** Also prints warnings and errors to stderr, each with its cause, so that the operator sees what a peer is waiting for. */
function warningsTo(world: CliWorld, onLongWait: () => void): Logger {
  const debug = debugLogger()
  const to =
    (level: 'warn' | 'error', word: string): Logger['warn'] =>
    (o, msg) => {
      debug[level](o, msg)
      if ('waitedSeconds' in o) onLongWait()
      world.stderr.write(`${word}: ${logLine(o, msg)}\n`)
    }
  return { ...debug, warn: to('warn', 'warning'), error: to('error', 'error') }
}

/**
 * Prints how to reach this peer. A manager adds the join strings only on a terminal or with `--invite`. Otherwise they could end
 * up in a log file, and a thief of the disk could join as a manager and get the key that the passphrase protects.
 */
async function sayReady(
  world: CliWorld,
  peer: PeerHandle,
  dir: string,
  format: 'text' | 'json',
  isAsked: boolean,
): Promise<void> {
  const { id, name, address, role } = peer
  const { cluster } = peer.status()
  const isManager = role === 'manager'
  const isOpen = isAsked || (format === 'text' && world.stdout.isTTY)
  const leavesKey = passphraseIn(world) === undefined || (await world.hasMemory())
  const later = leavesKey ? `skein invite manager --dir ${dir}` : 'start it again with --invite'
  const invite = isManager && isOpen ? await joinStrings(world, peer, later) : undefined
  if (format === 'json') {
    const ready = {
      event: 'ready',
      id,
      name,
      address,
      role,
      cluster,
      pid: world.pid,
      ...(peer.monitoring && { http: peer.monitoring.address }),
      ...(invite === undefined ? {} : { invite }),
    }
    world.stdout.write(`${JSON.stringify(ready)}\n`)
    return
  }
  const lines = [
    `✔ ${name} (${id}) is a ${role} of cluster ${cluster} ${address === '' ? 'that only dials out' : `at ${address}`}, pid ${world.pid}`,
  ]
  if (invite !== undefined) {
    // The worker comes first. A second manager that joins by mistake makes the cluster depend on both.
    lines.push(`  a worker:         skein up --dir DIR --join ${invite.worker}`)
    lines.push(`  another manager:  skein up --dir DIR --join ${invite.manager}`)
  } else if (isManager && !isOpen) {
    lines.push(`  join string:      ${later}${leavesKey ? '   (or worker; or start it with --invite)' : ''}`)
  }
  if (peer.monitoring)
    lines.push(`  monitor it:       http://${peer.monitoring.address}/metrics (also /livez, /readyz, /servingz)`)
  lines.push(`  ask it:           skein status ${leavesKey ? `--dir ${dir}` : `--connect ${invite?.manager ?? 'JOIN-STRING'}`}`)
  world.stdout.write(`${lines.map(visible).join('\n')}\n`)
}

async function joinStrings(
  world: CliWorld,
  peer: PeerHandle,
  later: string,
): Promise<{ readonly manager: string; readonly worker: string } | undefined> {
  try {
    return { manager: await peer.invite('manager'), worker: await peer.invite('worker') }
  } catch (error) {
    // This manager restarted before the others. It keeps running, and the join strings can be requested later.
    world.stderr.write(`no join strings yet: ${visible(messageOf(error))}; later: ${later}\n`)
    return undefined
  }
}

/** Exit code 2 means wrong flags and 78 a permanent failure, so a supervisor can stop retrying. Other failures exit 1. */
function failed(world: CliWorld, error: unknown, format: 'text' | 'json'): number {
  sayFailure(world, error, format)
  if (exitCodeOf(error) === exitCodes.usage) return exitCodes.usage
  return deservesRestart(error) ? exitCodes.failed : noRestartHelps
}
