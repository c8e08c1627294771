/**
 * `skein up`: runs a peer (one node of a cluster) in the foreground until it is signalled or fails. It turns the flags into
 * `createPeer` options, prints how to reach the peer, and exits with a code that tells a supervisor whether a restart can help.
 */

import { existsSync } from 'node:fs'
import { type Command, Option } from 'commander'
import { messageOf, SkeinError } from '../../../base/errors.js'
import type { Logger } from '../../../base/logger.js'
import { debugLogger, logLine } from '../../../base/loggers.js'
import { pathArgument } from '../../../base/text/command-text.js'
import { escapeControls } from '../../../base/text/escape-controls.js'
import type { VotingRule } from '../../../model/nodes/voting.js'
import { allNamespaces } from '../../../model/tenants/namespace.js'
import { rootRejectionReason } from '../../../peer/directory/owner.js'
import type { PeerOptions } from '../../../peer/options.js'
import { allOptions } from '../command.js'
import type { CliDeps, CliSignal, PeerHandle } from '../deps.js'
import { addEngineFlags, type EngineFlags, engineOptions, rememberEngine, warnIfNoEngine } from '../engine-flags.js'
import { exitCodeOf, exitCodes } from '../exit-codes.js'
import { printFailure } from '../failure.js'
import { collectPairs, collectValues, count, duration, hostPort, listenAt, memoryBytes, pairOf } from '../flags.js'
import { addExamples } from '../help/examples.js'
import { journalLine, leaderLine } from '../journal.js'
import { addKubernetesFlags, type KubernetesFlags, kubernetesOptions } from '../kubernetes-flags.js'
import { deservesRestart, permanentFailureExitCode } from '../restart.js'
import { parseCommandLine } from '../service-spec/setting.js'
import { dataDir, passphraseIn } from '../session.js'
import { readyNotifier } from '../systemd.js'
import { addRestoreFlags, type RestoreFlags, targetOf } from './data/restore-flags.js'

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
  readonly managers?: VotingRule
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

export function addUpCommand(program: Command, deps: CliDeps, finish: (code: number) => void): void {
  addExamples(program, ['skein up', 'skein up --listen 0.0.0.0:7470 --join skein://TOKEN@10.0.0.1:7470'])
  addRestoreFlags(addKubernetesFlags(addEngineFlags(program.command('up'))))
    .option('--restore-nodes <number>', 'with --restore: place the volumes once this many nodes are ready (default 1)', count)
    .description(
      'start a peer in the foreground: resume from its data directory, join a cluster with --join, or bootstrap a new one. To deploy a Compose file, use skein deploy',
    )
    .option('--dir <dir>', 'data directory for Raft state and keys (env SKEIN_DIR, default ./.skein)')
    .option(
      '--listen <host:port>',
      'address to listen on for cluster connections; port 0 picks a free port (default 127.0.0.1:0). Use none for a worker with outbound connections only',
      listenAt,
    )
    .option('--advertise <host:port>', 'address that other nodes use to reach this one (default: the listen address)', hostPort)
    .option(
      '--http <host:port>',
      'serve /metrics, /livez, /readyz and /servingz on this address, without authentication',
      hostPort,
    )
    .option('--join <string>', 'join string of the cluster to join, skein://TOKEN@host:port (env SKEIN_JOIN)')
    .option(
      '--expect <number>',
      'number of identical peers that bootstrap the cluster together; requires --join with a token from skein token new',
      count,
    )
    .option('--name <name>', 'unique node name (default: the host name with a random suffix)')
    .option('--label <key=value>', 'set a node label; may be repeated', collectPairs)
    .option(
      '--generic-resource <kind=count|ids>',
      'advertise a resource that tasks can reserve, such as gpu=2 or gpu=ID,ID; may be repeated',
      collectGenericResources,
    )
    .addOption(
      new Option('--availability <state>', 'availability of the node for tasks (default active)').choices([
        'active',
        'pause',
        'drain',
      ]),
    )
    .option('--managers <votes>', 'how many managers vote: a number, all or auto (default: all)', (text) =>
      text === 'all' || text === 'auto' ? text : count(text),
    )
    .option('--publish-address <ip>', 'address to bind published ports to (default: all addresses)')
    .option('--http-port <port>', 'port for HTTP routes; 0 disables it (default 80)', count)
    .option('--https-port <port>', 'port for HTTPS routes; 0 disables it (default 443)', count)
    .option(
      '--trusted-proxy <range>',
      'trust forwarded headers and PROXY protocol from this address or CIDR range; may be repeated',
      collectValues,
    )
    .option('--acme-directory <url>', 'order TLS certificates from this ACME directory, accepting its terms of service')
    .option('--acme-email <address>', 'contact email for the ACME account')
    .option('--acme-eab-kid <id>', 'key ID for ACME external account binding')
    .option(
      '--acme-eab-hmac-key <key>',
      'HMAC key for external account binding; visible to other users, so prefer env SKEIN_ACME_EAB_HMAC_KEY',
    )
    .option(
      '--acme-dns-command <command>',
      'command that sets DNS records for wildcard certificates; runs without a shell',
      parseCommandLine,
    )
    .option('--acme-dns-timeout <duration>', 'timeout for the DNS command (default 2m)', duration)
    .option('--acme-dns-wait <duration>', 'time to wait for DNS propagation (default 30s)', duration)
    .option('--log-keep <duration>', "how long this node retains each service's logs (default 7d)", duration)
    .option('--log-size <size>', "maximum size of each service's logs on this node (default 100MiB)", memoryBytes)
    .option('--trusted-network', 'do not encrypt service traffic to nodes that also set this option')
    .option('--no-datagrams', 'disable UDP on the listen port and use only TCP')
    .option('--invite', 'print the join strings even without a terminal; anyone who reads that output can join')
    .addOption(
      new Option('--format <format>', 'output format; json prints one object per line').choices(['table', 'json', 'jsonl']),
    )
    .addHelpText(
      'after',
      '\nSet SKEIN_PASSPHRASE to encrypt the keys of the peer. Press Ctrl-C twice to stop immediately.\nExits 0 after a requested shutdown, 1 on failure, 2 for invalid options, and 78 for a failure that restarting cannot fix.',
    )
    .action(async (_options: unknown, command: Command) => finish(await up(deps, allOptions(command) as UpOptions)))
}

async function up(deps: CliDeps, options: UpOptions): Promise<number> {
  // Hide the join token from the process list, which every user of this host can read.
  if (options.join !== undefined) deps.setTitle('skein up')
  const format = options.format === 'json' || options.format === 'jsonl' ? 'json' : 'text'
  const signalled = Promise.withResolvers<CliSignal>()
  const starting = new AbortController()
  const ended = new AbortController()
  let isRunning = false
  const removeSignalHandler = deps.onSignal((signal) => {
    if (signal === 'unwritable') return // output is lost, but the tasks keep running
    signalled.resolve(signal)
    if (!isRunning) starting.abort()
  })
  try {
    const dir = dataDir(deps, options)
    const notAsRoot = await rootRejectionReason(dir)
    if (notAsRoot !== undefined) throw new SkeinError('ERR_SKEIN_DIR_UNUSABLE', notAsRoot, { dir })
    const notifyReady = readyNotifier(deps)
    const all = {
      ...peerOptions(deps, options, dir, starting.signal),
      ...((await kubernetesOptions(options)) ?? (await engineOptions(deps, options, dir))),
    }
    const target = targetOf(deps, options)
    const restoreData =
      target && (await (await import('./data/rebuild-here.js')).prepareRebuild(deps, target, { ...all, dir }, options))
    const isBootstrapping = all.join === undefined && !existsSync(`${dir}/identity.json`)
    // Readiness is also reported during a long wait. The host's boot must not wait for a quorum, because the other managers may
    // be down for a long time.
    const peer = await deps.createPeer({ ...all, logger: warningsTo(deps, notifyReady) })
    if (!options.kubernetes) await rememberEngine(deps, options, dir)
    notifyReady()
    await printReady(deps, peer, dir, format, options.invite ?? false)
    if (isBootstrapping && format === 'text') deps.stdout.write('  bootstrapped a new cluster because no join string was given\n')
    if (format === 'text' && !options.kubernetes) warnIfNoEngine(deps, options)
    if (peer.role === 'manager') void logClusterEvents(deps, peer, ended.signal)
    void restoreData?.(peer, ended.signal)
    isRunning = true
    const first = await Promise.race([signalled.promise, peer.ended.then((error) => ({ error }))])
    if (typeof first === 'object') {
      if (first.error !== undefined) return failed(deps, first.error, format)
    } else {
      deps.stderr.write(`${first}: stopping; repeat to stop immediately\n`)
      ended.abort() // keep this peer's own shutdown out of the journal
      const shutdownTimeoutMs = await deps.shutdownTimeoutMs?.()
      if (shutdownTimeoutMs !== undefined) deps.stderr.write('the host is shutting down: moving stateless tasks to other nodes\n')
      await peer.stop({ shutdownTimeoutMs })
    }
    if (format === 'json') deps.stdout.write(`${JSON.stringify({ event: 'stopped', id: peer.id })}\n`)
    return exitCodes.done
  } catch (error) {
    if (starting.signal.aborted) return exitCodes.interrupted // interrupted during startup
    return failed(deps, error, format)
  } finally {
    ended.abort()
    removeSignalHandler()
  }
}

/**
 * Logs elections, node changes and task failures with timestamps. Never rejects. Only managers do this: sending every event to
 * every worker would cost too much.
 */
async function logClusterEvents(deps: CliDeps, peer: PeerHandle, signal: AbortSignal): Promise<void> {
  const print = (line: string | undefined): void => {
    if (line !== undefined && !signal.aborted)
      deps.stderr.write(`${new Date(deps.clock.wallMs()).toISOString()} ${escapeControls(line)}\n`)
  }
  peer.on('leader', ({ leader, term }) => print(leaderLine(leader && (peer.status().leaderName ?? leader), term)))
  try {
    for await (const change of peer.namespace(allNamespaces).watch({ kinds: ['node', 'task'], signal }))
      print(journalLine(change))
  } catch (error) {
    if (!signal.aborted) print(`stopped logging cluster events: ${messageOf(error)}`)
  }
}

function peerOptions(deps: CliDeps, options: UpOptions, dir: string, signal: AbortSignal): PeerOptions {
  const { SKEIN_JOIN } = deps.env
  const passphrase = passphraseIn(deps)
  const join = options.join ?? SKEIN_JOIN
  // An empty value usually comes from an unset shell variable. Ignoring it would make each peer bootstrap its own cluster.
  if (options.join === undefined && SKEIN_JOIN === '')
    throw new SkeinError(
      'ERR_SKEIN_INVALID_OPTION',
      'join: SKEIN_JOIN is set and empty; give a join string, or unset it to bootstrap a cluster',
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
    // Servers stay on their hosts, so a stopped one keeps its vote.
    managers: options.managers ?? 'all',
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
    ...acmeOf(options, deps.env),
    ...(options.trustedNetwork && { trustedNetwork: true }),
    ...(options.keepTasks && { keepTasks: true }),
    ...(options.datagrams ? {} : { datagrams: false }),
  }
}

/** Collects repeated `KIND=VALUE` flags. The values of one kind are joined with commas. */
function collectGenericResources(text: string, before: Readonly<Record<string, string>> = {}): Readonly<Record<string, string>> {
  const [input, value] = pairOf(text)
  const kind = input.toLowerCase()
  return { ...before, [kind]: Object.hasOwn(before, kind) ? `${before[kind]},${value}` : value }
}

/** A single number is a count. With a comma after it, it is an id. */
function genericOf(flags: Readonly<Record<string, string>>): NonNullable<PeerOptions['genericResources']> {
  const read = (value: string) => (/^\d+$/.test(value) ? Number(value) : value.split(',').filter(Boolean))
  return Object.fromEntries(Object.entries(flags).map(([kind, value]) => [kind, read(value)]))
}

function acmeOf(options: UpOptions, env: CliDeps['env']): Pick<PeerOptions, 'acme'> {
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
function warningsTo(deps: CliDeps, onLongWait: () => void): Logger {
  const debug = debugLogger()
  const to =
    (level: 'warn' | 'error', word: string): Logger['warn'] =>
    (o, msg) => {
      debug[level](o, msg)
      if ('waitedSeconds' in o) onLongWait()
      deps.stderr.write(`${word}: ${logLine(o, msg)}\n`)
    }
  return { ...debug, warn: to('warn', 'warning'), error: to('error', 'error') }
}

/**
 * Prints how to reach this peer. A manager adds the join strings only on a terminal or with `--invite`. Otherwise they could end
 * up in a log file, and a thief of the disk could join as a manager and get the key that the passphrase protects.
 */
async function printReady(
  deps: CliDeps,
  peer: PeerHandle,
  dir: string,
  format: 'text' | 'json',
  isRequested: boolean,
): Promise<void> {
  const { id, name, address, role } = peer
  const { cluster } = peer.status()
  const isManager = role === 'manager'
  const showsJoinStrings = isRequested || (format === 'text' && deps.stdout.isTTY)
  // Commands with `--dir` connect through a control file that holds a credential. A peer with a passphrase writes one only if a
  // memory file system is available.
  const hasControlFile = passphraseIn(deps) === undefined || (await deps.hasMemory())
  const inviteHint = hasControlFile ? `skein invite manager --dir ${pathArgument(dir)}` : 'start it again with --invite'
  const invite = isManager && showsJoinStrings ? await joinStrings(deps, peer, inviteHint) : undefined
  if (format === 'json') {
    const ready = {
      event: 'ready',
      id,
      name,
      address,
      role,
      cluster,
      pid: deps.pid,
      ...(peer.monitoring && { http: peer.monitoring.address }),
      ...(invite === undefined ? {} : { invite }),
    }
    deps.stdout.write(`${JSON.stringify(ready)}\n`)
    return
  }
  const lines = [
    `✔ ${name} (${id}) is a ${role} of cluster ${cluster} ${address === '' ? 'with outbound connections only' : `at ${address}`}, pid ${deps.pid}`,
  ]
  if (invite !== undefined) {
    // The worker comes first. A second manager that joins by mistake makes the cluster depend on both.
    lines.push(`  a worker:         skein up --dir DIR --join ${invite.worker}`)
    lines.push(`  another manager:  skein up --dir DIR --join ${invite.manager}`)
  } else if (isManager && !showsJoinStrings) {
    lines.push(`  join string:      ${inviteHint}${hasControlFile ? '   (or worker; or start it with --invite)' : ''}`)
  }
  if (peer.monitoring)
    lines.push(`  monitor it:       http://${peer.monitoring.address}/metrics (also /livez, /readyz, /servingz)`)
  lines.push(
    `  check it:         skein status ${hasControlFile ? `--dir ${pathArgument(dir)}` : `--connect ${invite?.manager ?? 'JOIN-STRING'}`}`,
  )
  deps.stdout.write(`${lines.map(escapeControls).join('\n')}\n`)
}

async function joinStrings(
  deps: CliDeps,
  peer: PeerHandle,
  later: string,
): Promise<{ readonly manager: string; readonly worker: string } | undefined> {
  try {
    return { manager: await peer.invite('manager'), worker: await peer.invite('worker') }
  } catch (error) {
    // This manager restarted before the others. It keeps running, and the join strings can be requested later.
    deps.stderr.write(`no join strings yet: ${escapeControls(messageOf(error))}; later: ${later}\n`)
    return undefined
  }
}

/** Exit code 2 means wrong flags and 78 a permanent failure, so a supervisor can stop retrying. Other failures exit 1. */
function failed(deps: CliDeps, error: unknown, format: 'text' | 'json'): number {
  printFailure(deps, error, format)
  if (exitCodeOf(error) === exitCodes.usage) return exitCodes.usage
  return deservesRestart(error) ? exitCodes.failed : permanentFailureExitCode
}
