/**
 * Runs the drill, a chaos test of examples/shop on three hosts. One run is called a year: it deploys the shop, runs a sequence of
 * steps, and removes the shop. A step is one change or fault, which a further fault may overlap. A checker verifies skein's
 * guarantees ("promises") throughout.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { DrillChecker } from './checkers/checker.js'
import { findLeftovers } from './checkers/leftovers.js'
import { findFalseAlarm, type Moment, servicesToRebalance } from './checkers/problems.js'
import { findDifference } from './checkers/truth.js'
import { saveCluster, saveDatabase } from './operator/backups.js'
import { deployGood, type FollowUp, playChange, type Scene } from './operator/changes.js'
import { playFault } from './operator/faults.js'
import { recordLine } from './operator/logs.js'
import { Operator } from './operator/operator.js'
import { bootstrapCluster, restore, upgrade } from './operator/renewals.js'
import { upgradeBuild } from './operator/restarts.js'
import type { Site } from './site/site.js'
import { type Action, formatStep, type HostName, hostAfter, isFault, isRenewal, type Step, secondsBeforeRejoin } from './steps.js'
import { BrokenPromise, type Transcript } from './transcript.js'

export class Year {
  /** The steps that have begun. */
  readonly played: Step[] = []
  readonly checker: DrillChecker
  readonly #site: Site
  readonly #transcript: Transcript
  /** The number of reports that the scheduled job had written when the shop first settled after the last fault. */
  #reportsAfterFaults: number | undefined

  readonly #builds: boolean

  /** @param builds The cluster builds the app, unless the year begins on the previous release. */
  constructor(site: Site, transcript: Transcript, { builds }: { readonly builds: boolean }) {
    this.#builds = builds
    this.#site = site
    this.#transcript = transcript
    this.checker = new DrillChecker(site.hosts, transcript)
  }

  /** No step begins after `forMs`. Rejects as soon as a guarantee is violated. */
  async play(steps: Iterator<Step>, forMs: number): Promise<void> {
    let next = steps.next()
    const operator = await this.#open(next.value?.action.kind)
    const playAll = async (): Promise<void> => {
      await this.#settle(operator)
      for (const save of [saveCluster, saveDatabase]) await save(operator)
      for (const untilMs = performance.now() + forMs; !next.done && performance.now() < untilMs; next = steps.next())
        await this.#playStep(operator, next.value)
      await this.#awaitSchedule(operator)
      await this.#awaitNoProblems(operator, 'at the end')
      this.checker.close()
    }
    await Promise.all([this.checker.watch(), playAll()])
    await this.#close(operator)
  }

  /**
   * Starts the hosts, bootstraps the cluster and deploys the shop. Returns the scripted operator, which runs the `skein`
   * commands. `first` is the kind of the first step.
   */
  async #open(first: Action['kind'] | undefined): Promise<Operator> {
    const [site, transcript] = [this.#site, this.#transcript]
    transcript.record('the shop opens')
    const images = await site.open()
    const pushed = this.#builds ? undefined : await images.release('v0', 'good')
    const operator = new Operator({ site, transcript, images, checker: this.checker }, pushed)
    for (const host of site.hosts) host.release = first === 'upgrade' ? 'previous' : 'current'
    for (const host of site.hosts) host.keepsTasks = host.name === 'h2' || first === 'upgrade-build'
    await bootstrapCluster(operator)
    await deployGood(operator, operator.shop, this.#faultFreeScene(operator))
    return operator
  }

  #faultFreeScene(operator: Operator): Scene {
    return { hasFault: false, losesDisk: false, quietHosts: this.#site.hosts, hostOf: () => operator.desk }
  }

  async #playStep(operator: Operator, step: Step): Promise<void> {
    this.#transcript.record(`step ${this.played.push(step)}: ${formatStep(step)}`)
    const { action, meanwhile } = step
    const actions = meanwhile === undefined ? [action] : [action, meanwhile.action]
    const scene = await this.#setScene(operator, actions)
    this.checker.journal.action = action.kind
    // Remember one of the app's log lines. `findLine` checks after the step that a search still finds it.
    const findLine = await recordLine(operator)
    this.checker.holdsSocketsSinceMs = holdsSockets(action) ? performance.now() : undefined
    operator.rejoinAfterMs = secondsBeforeRejoin(step) * 1_000
    operator.needsRegistry = meanwhile?.action.kind === 'registry-away'
    const second = meanwhile && sleep(meanwhile.afterSeconds * 1_000).then(() => playFault(operator, meanwhile.action, scene))
    const [followUp] = await Promise.all([playAction(operator, action, scene), second])
    await operator.waitForCluster()
    await followUp?.()
    // Two destroyed disks may have held both replicas of an image. The operator builds one image to run, and one to roll back to.
    for (let left = operator.builds && operator.rejoinAfterMs > 0 ? 2 : 0; left > 0; left--)
      await playChange(operator, { kind: 'deploy', version: 'good' }, this.#faultFreeScene(operator))
    // After a fault, a drain, an upgrade or a restore, the scheduled job must show again that it runs.
    if (scene.hasFault || action.kind === 'drain' || isRenewal(action)) this.#reportsAfterFaults = undefined
    await this.#settle(operator)
    await findLine()
  }

  /**
   * Resolves targets such as `leader` and `db` to hosts, and moves the operator's commands to a host that the step's faults do
   * not affect.
   */
  async #setScene(operator: Operator, actions: readonly Action[]): Promise<Scene> {
    const { hosts } = this.#site
    // The hosts that have the data of the database (`order`) and of the cache (`cart`).
    const { order, cart } = this.checker.data.owners
    const status = await operator.read<{ leaderName?: HostName }>('status')
    // The host to which a volume move in this step would send the data.
    const receiver = hostAfter(actions.some((each) => each.kind === 'move' && each.service === 'cache') ? cart : order)
    const roles: Record<string, HostName | undefined> = { db: order, cache: cart, leader: status?.leaderName, receiver }
    const hostOf: Scene['hostOf'] = (target) => this.#site.host(roles[target] ?? (target in roles ? 'h1' : (target as HostName)))
    const faults = actions.filter(isFault)
    const quietHosts = hosts.filter((host) => !faults.some((fault) => 'host' in fault && hostOf(fault.host) === host))
    operator.desk = quietHosts[this.played.length % quietHosts.length] ?? operator.desk
    this.#transcript.record(`  ${roles.leader} leads, db is on ${order}, cache is on ${cart}`)
    const losesDisk = faults.some(({ kind }) => kind === 'reinstall')
    return { hasFault: faults.length > 0, isOverlapped: actions.length > 1, losesDisk, quietHosts, hostOf }
  }

  /** Waits until exactly the wanted containers run and every client is served, and then audits the data. */
  async #settle(operator: Operator): Promise<void> {
    const { checker } = this
    await operator.waitUntil(
      'the shop is calm',
      async () => checker.findUnserved() ?? (await findDifference(operator.shop, this.#site.hosts)) ?? checker.findUnserved(),
    )
    checker.journal.declareCalm()
    await this.#awaitNoProblems(operator, 'after a step')
    await checker.data.audit()
    this.#reportsAfterFaults ??= await checker.data.countReports()
  }

  /** Waits until skein lists no problem (built-in alert), apart from those that the drill tolerates at this moment. */
  async #awaitNoProblems(operator: Operator, when: Moment): Promise<void> {
    await operator.waitUntil('the list of problems is empty', async () => {
      const alerts = await this.checker.alerts.read(operator.desk)
      if (alerts === 'no response') return 'status fails'
      for (const service of servicesToRebalance(alerts)) await operator.skein(['service', 'rebalance', service])
      return findFalseAlarm(alerts, when, this.checker.journal)
    })
  }

  async #awaitSchedule(operator: Operator): Promise<void> {
    await operator.waitUntil('the scheduled job has run after the last fault', async () =>
      (await this.checker.data.countReports()) === this.#reportsAfterFaults ? 'there is no new report' : undefined,
    )
  }

  async #close(operator: Operator): Promise<void> {
    const { hosts } = this.#site
    this.#transcript.record('the shop closes')
    await this.checker.data.audit()
    const { code } = await operator.probe(['stack', 'rm', 'shop'])
    if (code !== 0) throw new BrokenPromise('rest', `stack rm exited ${code}`)
    await Promise.all(hosts.map((host) => host.peer.stop()))
    const left = (await Promise.all(hosts.map(findLeftovers))).flat()
    if (left.length > 0) throw new BrokenPromise('rest', `after stack rm and the peers' stop, this is left:\n${left.join('\n')}`)
  }
}

/**
 * Whether clients keep their WebSockets open during the action. An open WebSocket makes each replica drain for 30 s, so most
 * changes of the app use short connections, to fit more steps into a run.
 */
function holdsSockets(action: Action): boolean {
  if (action.kind === 'deploy') return action.version === 'good'
  return ![
    'change-secret',
    'change-label',
    'rename',
    'rollback',
    'stack-rollback',
    'change-files',
    'pause',
    'rebalance',
  ].includes(action.kind)
}

async function playAction(operator: Operator, action: Action, scene: Scene): Promise<FollowUp> {
  if (action.kind === 'upgrade') await upgrade(operator)
  else if (action.kind === 'upgrade-build') await upgradeBuild(operator)
  else if (action.kind === 'restore') await restore(operator)
  else if (isFault(action)) await playFault(operator, action, scene)
  else return await playChange(operator, action, scene)
  return undefined
}
