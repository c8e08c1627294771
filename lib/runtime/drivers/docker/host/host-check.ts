/**
 * Diagnoses whether containers work on this host: the peer's permissions, DNS and the firewall. A probe starts test containers,
 * which query the node's DNS server and connect to the node. "Names" means DNS for containers.
 *
 * The full check runs on request. If the host has a firewall of its own, the probe also runs whenever its rules change. The
 * engine's own rules are checked periodically.
 */
import { execFile } from 'node:child_process'
import { Resolver } from 'node:dns/promises'
import { readFile } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { limitConcurrency } from '../../../../base/async/limit-concurrency.js'
import { messageOf } from '../../../../base/errors.js'
import { driverProblemOf, legacyDriverText } from '../../../../model/legacy-text/host.js'
import { type HostProblem, hostProblem, uncheckedHost } from '../../../../model/nodes/host-problem.js'
import { capabilitiesIn, capabilityNumbers } from '../../capabilities.js'
import type { DriverHost } from '../../driver.js'
import { type EngineInfo, hiddenBridgesReason } from '../engine-watch.js'
import { lacksEngineRules } from './lost-rules.js'
import { findSuspects, forwardRemedy, inputRemedy, type SuspectChains } from './nftables.js'
import { type NetworkProbeResult, outsideName, type ProbeDeps, probeContainerNetwork } from './probe.js'

export interface HostDeps extends ProbeDeps, Pick<DriverHost, 'logger' | 'statusChanged'> {
  /** Resolves if the engine is usable, and otherwise rejects with the reason. */
  ready(): Promise<EngineInfo>
  /** Undefined while the engine does not respond. */
  info(): EngineInfo | undefined
  /** The devices of the bridges on which the node serves containers. */
  bridges(): readonly string[]
  /** Why the node could not set up DNS for its last container. */
  namesBlocker(): string | undefined
}

/** Each check of the firewall runs a program, so containers that start together share one check. */
const checkIntervalMs = { periodic: 10_000, fresh: 2_000 }
/** Covers the start of the proxy and of two containers on a busy host. */
const probeMs = 40_000
/** The engine rewrites its rules when it starts and when firewalld reloads, so they count as lost only after this time. */
const rewriteMs = 3_000

const lostRules = {
  text: 'Docker has lost its firewall rules, so containers may not reach other hosts, and new networks may fail',
  remedy: 'restart Docker there: sudo systemctl restart docker',
}

export class HostChecker {
  /** Names the firewall and the rule to add, while that firewall blocks containers. */
  blocker: string | undefined
  /** Set while the engine lacks its firewall rules. */
  warning: string | undefined
  readonly #deps: HostDeps
  readonly #serially = limitConcurrency(1)
  readonly #closing = new AbortController()
  /** The rules that were last probed. */
  #rules = ''
  #lastCheck: { readonly atMs: number; readonly done: Promise<void> } | undefined
  #checking: Promise<readonly HostProblem[]> | undefined
  #timer: NodeJS.Timeout | undefined

  constructor(deps: HostDeps) {
    this.#deps = deps
  }

  /**
   * Starts monitoring the firewall. Call it once DNS is set up for a container. Waits for the probe of a new firewall, so that a
   * deploy can report the result. Never rejects.
   */
  async watch(): Promise<void> {
    this.watchLater()
    const done = this.#recheck()
    if (this.#rules === '') await done
  }

  /** Starts the periodic firewall check, without checking now. */
  watchLater(): void {
    const tick = () => void this.#recheck().then(() => this.#checkEngineRules())
    if (!this.#closing.signal.aborted) this.#timer ??= setInterval(tick, checkIntervalMs.periodic).unref()
  }

  /** Callers share a check that is under way. Never rejects. */
  check(): Promise<readonly HostProblem[]> {
    this.#checking ??= this.#serially(() => this.#check()).finally(() => {
      this.#checking = undefined
    })
    return this.#checking
  }

  async close(): Promise<void> {
    clearInterval(this.#timer)
    this.#closing.abort()
    await this.#serially(async () => undefined)
  }

  #recheck(): Promise<void> {
    if (this.#lastCheck !== undefined && performance.now() - this.#lastCheck.atMs < checkIntervalMs.fresh)
      return this.#lastCheck.done
    const done = this.#serially(async () => {
      if (this.#closing.signal.aborted) return
      // Suspects are the nftables chains that may drop packets from containers to this host.
      const suspects = findSuspects(await ruleset(), 'input')
      if (suspects.rules === this.#rules) return
      try {
        this.#recordProbe(suspects, suspects.chains.length === 0 ? 'fine' : await this.#probe({ queriesOutside: false }))
      } finally {
        // A probe that cannot run is not repeated for the same rules.
        this.#rules = suspects.rules
      }
    }).catch((error: unknown) => this.#deps.logger.debug({ why: messageOf(error) }, 'could not probe the firewall'))
    this.#lastCheck = { atMs: performance.now(), done }
    return done
  }

  /** Resolves with true if the engine has lost its rules. Never rejects. */
  async #checkEngineRules(): Promise<boolean> {
    const info = this.#deps.info()
    if (info === undefined) return false
    const areMissing = async () => (await lacksEngineRules(info, this.#deps.bridges(), ruleset)) && this.#deps.info() === info
    const isLost = (await areMissing()) && (await sleep(rewriteMs, undefined, { ref: false }).then(areMissing))
    const warning = isLost ? `${lostRules.text}; ${lostRules.remedy}` : undefined
    if (warning === this.warning || this.#closing.signal.aborted) return isLost
    this.warning = warning
    this.watchLater() // on a node without containers, nothing else would clear the warning
    if (warning !== undefined) this.#deps.logger.warn({}, warning)
    this.#deps.statusChanged()
    return isLost
  }

  #recordProbe(suspects: SuspectChains, result: NetworkProbeResult): void {
    const isBlocked = suspects.chains.length > 0 && (result === 'no-answer' || result === 'no-connection')
    const blocker = isBlocked ? legacyDriverText({ code: 'firewall-blocks' }, `run: ${inputRemedy(suspects)}`) : undefined
    if (blocker === this.blocker) return
    this.blocker = blocker
    if (blocker !== undefined) this.#deps.logger.warn({}, blocker)
    this.#deps.statusChanged()
  }

  #probe(options: { readonly queriesOutside: boolean }): Promise<NetworkProbeResult> {
    const overdue = new AbortController()
    const timer = setTimeout(() => overdue.abort(), probeMs)
    return probeContainerNetwork(this.#deps, options, AbortSignal.any([this.#closing.signal, overdue.signal])).finally(() =>
      clearTimeout(timer),
    )
  }

  async #check(): Promise<readonly HostProblem[]> {
    const rights = await missingRights()
    let info: EngineInfo
    try {
      info = await this.#deps.ready()
    } catch (error) {
      const { reason, remedy } = driverProblemOf(messageOf(error))
      const unit = reason.code === 'socket-denied' ? ', or add `SupplementaryGroups=docker` to the unit' : ''
      return [
        hostProblem('rights', reason, `${remedy || 'see the log of the engine'}${unit}`),
        ...rights,
        ...unchecked('no container can start'),
      ]
    }
    // The peer cannot reach the bridges of Podman, Docker Desktop or a rootless engine, so it cannot serve DNS there.
    const hidden = hiddenBridgesReason(info)
    if (hidden !== undefined) return [...rights, ...onlyLocalNames(hidden, 'use Docker Engine, run by root on Linux')]
    if (await this.#checkEngineRules())
      return [
        ...rights,
        hostProblem('firewall', { code: 'other', text: lostRules.text }, lostRules.remedy),
        ...unchecked('Docker lacks its rules').filter(({ check }) => check === 'names'),
      ]
    try {
      const queriesOutside = await canQueryOutside()
      const result = await this.#probe({ queriesOutside })
      const blocker = this.#deps.namesBlocker()
      if (blocker === undefined) return [...rights, ...(await this.#problemsOf(result))]
      const { text, remedy } = driverProblemOf(blocker)
      return [...rights, ...onlyLocalNames(text, remedy || 'see the log of the peer')]
    } catch (error) {
      return [...rights, ...unchecked(messageOf(error))]
    }
  }

  /**
   * `result` names the probe's first failed step: the query to the node's DNS server (`no-answer`), the connection to the node
   * (`no-connection`), or the query for a public name (`no-outside`).
   */
  async #problemsOf(result: NetworkProbeResult): Promise<readonly HostProblem[]> {
    const rules = await ruleset()
    const suspects = findSuspects(rules, 'input')
    this.#rules = suspects.rules
    this.#recordProbe(suspects, result)
    if (result === 'fine') return []
    if (result === 'no-outside') {
      const commands = forwardRemedy(findSuspects(rules, 'forward'))
      const remedy = commands
        ? `run: ${commands}`
        : 'add `"dns": ["ADDRESS"]` to /etc/docker/daemon.json, with a server that containers reach'
      return [hostProblem('names', { code: 'no-outside-names' }, remedy)]
    }
    const remedy = `add this to its saved rules, and run: ${inputRemedy(suspects)}`
    return [
      hostProblem('firewall', { code: 'firewall-blocks' }, remedy),
      hostProblem('names', { code: result === 'no-answer' ? 'no-service-names' : 'no-connections' }, 'open the firewall'),
    ]
  }
}

/** The problems of a node that cannot serve DNS to containers. The firewall stays unchecked, because its probe needs that DNS. */
function onlyLocalNames(why: string, remedy: string): readonly HostProblem[] {
  return [
    hostProblem('names', { code: 'local-names-only', why }, remedy),
    ...unchecked('the node serves no names').filter(({ check }) => check === 'firewall'),
  ]
}

/** Reports that DNS and the firewall could not be checked. */
function unchecked(reason: string): readonly HostProblem[] {
  return uncheckedHost(reason, 'fix the cause, and ask again').filter(({ check }) => check !== 'rights')
}

async function missingRights(): Promise<readonly HostProblem[]> {
  if (process.platform !== 'linux') return []
  // Old kernels lack the setting.
  const firstFree = Number(await readFile('/proc/sys/net/ipv4/ip_unprivileged_port_start', 'utf8').catch(() => 1_024))
  const capabilities = capabilitiesIn('Eff')
  const missing = [
    ...(capabilities.includes(capabilityNumbers.CAP_NET_ADMIN) ? [] : ['CAP_NET_ADMIN' as const]),
    ...(capabilities.includes(capabilityNumbers.CAP_NET_BIND_SERVICE) || firstFree <= 80
      ? []
      : ['CAP_NET_BIND_SERVICE' as const]),
  ]
  const remedy = 'add `AmbientCapabilities=CAP_NET_ADMIN CAP_NET_BIND_SERVICE CAP_KILL` to the unit'
  return missing.length === 0 ? [] : [hostProblem('rights', { code: 'missing-capabilities', capabilities: missing }, remedy)]
}

/** Whether the host itself resolves public names. If it does not, containers are not expected to either. */
async function canQueryOutside(): Promise<boolean> {
  const resolver = new Resolver({ tries: 1 })
  const timer = setTimeout(() => resolver.cancel(), 1_000)
  return await resolver
    .resolve4(outsideName)
    .then(Boolean, ({ code }: NodeJS.ErrnoException) => code === 'ENOTFOUND' || code === 'ENODATA')
    .finally(() => clearTimeout(timer))
}

/**
 * The host's nftables rules, without counters and set elements, which change all the time. Empty if `nft` is missing or not
 * permitted.
 */
async function ruleset(): Promise<string> {
  const options = {
    env: { PATH: `${process.env.PATH ?? '/usr/bin:/bin'}:/usr/sbin:/sbin` },
    timeout: 10_000,
    maxBuffer: 64 * 1024 ** 2,
  }
  return await promisify(execFile)('nft', ['--stateless', '--terse', 'list', 'ruleset'], options).then(
    ({ stdout }) => stdout,
    () => '',
  )
}
