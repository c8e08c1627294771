/**
 * Runs the operator's changes (deploy, scale, drain and so on) in the drill, a chaos test of examples/shop on three hosts. Each
 * exit code is compared with the containers that really run; `operator.shop` is what should run. A mismatch throws
 * `BrokenPromise`, unless `journal.excuse` finds an allowed exception for it. `journal.disturb` announces an expected outage, and
 * returns the function that ends it.
 *
 * The error names the violated guarantee: `truth` (exit codes are accurate), `progress` (commands finish without unexpected
 * errors) or `candour` (skein explains failures).
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { roleOf } from '../checkers/anomalies.js'
import { sendHttp } from '../checkers/clients.js'
import { runningOn } from '../checkers/containers.js'
import { findDifference, findUnexpectedContainer, replicasOf } from '../checkers/truth.js'
import { canaryHost } from '../images/shop.js'
import type { Output } from '../site/boot.js'
import type { Host } from '../site/host.js'
import { type Change, crowdedReplicas, type Target } from '../steps.js'
import { BrokenPromise } from '../transcript.js'
import { autoscale } from './autoscale.js'
import { saveCluster, saveDatabase } from './backups.js'
import { relabelWithDocker } from './docker.js'
import { exportShop } from './export.js'
import { moveData, restoreCopy } from './moves.js'
import type { Operator } from './operator.js'
import { runRoutedService } from './routed.js'
import type { Shop } from './shop.js'
import { hostTenant } from './tenant.js'

/** What a change needs to know of its step. */
export interface Scene {
  /** A fault overlaps the change. */
  readonly hasFault: boolean
  /** A fault of the step destroys a disk. */
  readonly losesDisk: boolean
  /** The step has two actions. */
  readonly isOverlapped?: boolean
  /** The hosts that no fault of the step touches. */
  readonly quietHosts: readonly Host[]
  hostOf(target: Target): Host
}

/** Work to run after the step's faults are repaired and all managers are back. */
export type FollowUp = (() => Promise<unknown>) | undefined

export async function playChange(operator: Operator, change: Change, scene: Scene): Promise<FollowUp> {
  const { shop } = operator
  // A unique number, which makes each new secret, label or setting differ from all earlier ones.
  const edit = operator.nextEdit()
  switch (change.kind) {
    case 'deploy': {
      const next = { ...shop, app: await operator.release(change.version) }
      if (change.version === 'faulty') return deployFaulty(operator, { ...next, isCanary: true })
      const isGood = change.version === 'good' || change.version === 'slow'
      return isGood ? deployGood(operator, next, scene) : deployBad(operator, next)
    }
    case 'change-secret':
      return deployGood(operator, { ...shop, app: { ...shop.app, key: `key-${edit}` } }, scene)
    case 'change-label':
      return deployGood(operator, { ...shop, app: { ...shop.app, label: `label-${edit}` } }, scene)
    case 'docker-update': {
      const app = { ...shop.app, label: `label-${edit}` }
      return conclude(operator, { ...shop, app }, await relabelWithDocker(operator, app.label), scene)
    }
    case 'update-db':
      return updateDatabase(operator, { ...shop, dbSetting: edit }, scene)
    case 'rename':
      return rename(operator, change, scene)
    case 'rollback':
      return rollBack(operator, scene)
    case 'change-files':
      return changeFiles(operator, scene)
    case 'stack-rollback':
      return rollBackStack(operator, { ...shop, app: { ...(await operator.release('good')), key: `key-${edit}` } }, scene)
    case 'pause':
      return pause(operator, change.seconds, scene)
    case 'scale': {
      const output = await operator.skein(['service', 'scale', `shop_${shop.names.app}=${change.replicas}`])
      return conclude(operator, { ...shop, replicas: change.replicas }, output, scene)
    }
    case 'routed':
      return runRoutedService(operator)
    case 'autoscale':
      return autoscale(operator)
    case 'rebalance':
      return rebalance(operator, scene.hostOf(change.host), scene)
    case 'drain':
      return drain(operator, scene.hostOf(change.host), change.seconds)
    case 'move':
      return moveData(operator, change.service, scene)
    case 'restore-off-site':
      return restoreCopy(operator, scene, 'off-site')
    case 'restore-copy':
      return restoreCopy(operator, scene, 'copy')
    case 'run-job':
      return runJob(operator)
    case 'tenant':
      return hostTenant(operator)
    case 'backup':
      for (const save of [saveCluster, saveDatabase]) await save(operator)
      await exportShop(operator)
      return undefined
  }
}

export async function deployGood(operator: Operator, next: Shop, scene: Scene, ...flags: readonly string[]): Promise<FollowUp> {
  return conclude(operator, next, await operator.deploy(next, flags), scene)
}

/** Checks a command that should have led to `next`. If a fault made it fail, the operator deploys `next` afterwards. */
async function conclude(operator: Operator, next: Shop, output: Output, scene: Scene): Promise<FollowUp> {
  // From now on, `next` is what should run.
  operator.adopt(next)
  if (output.code !== 0) return deployAgain(operator)
  const { quietHosts, hasFault } = scene
  const difference = await (hasFault ? findUnexcused(operator, next) : findDifference(next, quietHosts))
  if (difference !== undefined) throw new BrokenPromise('truth', `the command exited 0, but ${difference}`)
  return undefined
}

/** Returns a follow-up that redeploys the last good configuration, which must then succeed. */
function deployAgain(operator: Operator): FollowUp {
  return async () => {
    const output = await operator.deploy(operator.shop, ['--prune'])
    if (output.code !== 0)
      throw new BrokenPromise('progress', `all is repaired, and a deploy of the good files exits ${output.code}`)
    const difference = await findDifference(operator.shop, operator.site.hosts)
    if (difference !== undefined) throw new BrokenPromise('truth', `the deploy exited 0, but ${difference}`)
  }
}

/** Whether an exception covers wrong containers on one of these hosts. */
function isExcused({ checker: { journal } }: Operator, hosts: readonly string[]): boolean {
  return journal.excuse('wrong containers', { hosts, startMs: journal.nowMs }) !== undefined
}

/**
 * Describes the first difference between the running containers and `shop` that no fault explains. The hosts' ports are not
 * checked here, because the drill's clients use them throughout.
 */
async function findUnexcused(operator: Operator, shop: Shop): Promise<string | undefined> {
  const running = await runningOn(operator.site.hosts)
  for (const container of running) {
    const unexpectedContainer = await findUnexpectedContainer(shop, [container])
    if (unexpectedContainer !== undefined && !isExcused(operator, [container.host.name])) return unexpectedContainer
  }
  for (const [service, replicas] of Object.entries(replicasOf(shop))) {
    const { length } = running.filter((each) => each.service === service)
    if (length !== replicas && !isExcused(operator, operator.checker.journal.hostsOf(roleOf(service))))
      return `${service} has ${length} containers, not ${replicas}`
  }
  return undefined
}

/** Deploys a version that cannot work, and checks that the command fails. */
async function deployBad(operator: Operator, next: Shop, ...flags: readonly string[]): Promise<FollowUp> {
  const isRenamed = next.names !== operator.shop.names
  // The last argument tells the checker which failure to expect. A renamed service has no version to roll back to.
  const { code, stderr } = await operator.deploy(next, flags, isRenamed ? 'bad first version' : 'bad version')
  if (code === 0) throw new BrokenPromise('truth', 'the deploy of a version that cannot work exited 0')
  operator.mayBeRolledBack = true
  if (code !== 3 && stderr.includes('ERR_SKEIN_ROLLED_BACK'))
    throw new BrokenPromise('truth', `a failed update exited ${code}, not 3`)
  // Exit code 3 means that the rollback has finished, so no redeploy is needed.
  return code === 3 && !isRenamed ? undefined : deployAgain(operator)
}

/**
 * Deploys a canary that fails some requests, and sends requests to its route through every host until the deploy ends. The reason
 * for the rollback must include the request counts.
 */
async function deployFaulty(operator: Operator, next: Shop): Promise<FollowUp> {
  const over = new AbortController()
  const visit = async (host: Host): Promise<void> => {
    for (; !over.signal.aborted; await sleep(100))
      await sendHttp(host, 'GET', '/api/version', false, canaryHost).catch(() => undefined)
  }
  const visitors = Promise.all(operator.site.hosts.map(visit))
  const followUp = await deployBad(operator, next).finally(() => over.abort())
  await visitors
  if (followUp !== undefined) return followUp
  const { rollout } =
    (await operator.read<{ rollout?: { reason: string } }>('service', 'inspect', `shop_${next.names.app}`)) ?? {}
  if (
    !/^the canary failed \d+ of \d+ requests/.test(rollout?.reason ?? '') &&
    !isExcused(operator, operator.checker.journal.hostsOf('app', 'db'))
  )
    throw new BrokenPromise('candour', `the canary was rolled back without its numbers: ${rollout?.reason}`)
  return followUp
}

async function updateDatabase(operator: Operator, next: Shop, scene: Scene): Promise<FollowUp> {
  const repaired = operator.checker.journal.disturb('db')
  const followUp = await deployGood(operator, next, scene)
  repaired()
  if (followUp === undefined) return undefined
  return () => {
    const repairedLater = operator.checker.journal.disturb('db')
    return followUp().then(repairedLater)
  }
}

async function rename(operator: Operator, { service, version }: Change & { kind: 'rename' }, scene: Scene): Promise<FollowUp> {
  const { shop } = operator
  const { app, web } = shop.names
  const next: Shop =
    service === 'app'
      ? { ...shop, names: { web, app: app === 'app' ? 'api' : 'app' }, app: await operator.release(version) }
      : { ...shop, names: { app, web: web === 'web' ? 'front' : 'web' }, isWebBroken: version === 'crashing' }
  return version === 'good' ? deployGood(operator, next, scene, '--prune') : deployBad(operator, next, '--prune')
}

async function rollBack(operator: Operator, scene: Scene): Promise<FollowUp> {
  const { shop, earlierApps } = operator
  // Tells the checker that skein may refuse this rollback.
  const precondition = earlierApps.length === 0 || operator.mayBeRolledBack ? 'no earlier version' : undefined
  const output = await operator.skein(['service', 'rollback', `shop_${shop.names.app}`], undefined, precondition)
  if (output.stderr.includes('ERR_SKEIN_PRECONDITION')) return undefined
  if (output.code !== 0) return conclude(operator, shop, output, scene)
  const unfinished = await conclude(operator, { ...shop, app: earlierApps.at(-1) ?? shop.app }, output, scene)
  return unfinished ?? deployWithoutBuild(operator, shop, scene)
}

/**
 * After a rollback, the files still name the image that it has replaced. If the newest build made that image, a deploy of a new
 * label must leave the restored code serving.
 */
async function deployWithoutBuild(operator: Operator, undone: Shop, scene: Scene): Promise<FollowUp> {
  const { shop, built } = operator
  const { image, build } = undone.app
  if (build === undefined || image === shop.app.image || image !== [...built].at(-1)) return undefined
  const app = { ...shop.app, label: `label-${operator.nextEdit()}` }
  const output = await operator.deploy({ ...shop, app: { ...app, image, build } })
  if (output.code === 0 && !/keeps the earlier image/.test(output.stdout + output.stderr))
    throw new BrokenPromise('candour', `a deploy without a build did not say that it keeps ${app.image} in place of ${image}`)
  return conclude(operator, { ...shop, app }, output, scene)
}

/**
 * Deploys two versions of a mounted file, and rolls back to the first. The app does not mount the folder before the first such
 * step.
 */
async function changeFiles(operator: Operator, scene: Scene): Promise<FollowUp> {
  const edited = (): Shop => ({ ...operator.shop, app: { ...operator.shop.app, note: `note-${operator.nextEdit()}` } })
  const earlier = edited()
  const unfinished = (await deployGood(operator, earlier, scene)) ?? (await deployGood(operator, edited(), scene))
  return (
    unfinished ?? conclude(operator, earlier, await operator.skein(['service', 'rollback', `shop_${earlier.names.app}`]), scene)
  )
}

/**
 * Manual changes are not in the stack's history. A first deploy under a new label therefore records the current state as the
 * release to roll back to.
 */
async function rollBackStack(operator: Operator, next: Shop, scene: Scene): Promise<FollowUp> {
  const { shop } = operator
  const earlier = { ...shop, app: { ...shop.app, label: `label-${operator.nextEdit()}` } }
  const unfinished = (await deployGood(operator, earlier, scene)) ?? (await deployGood(operator, next, scene))
  if (unfinished !== undefined) return unfinished
  const output = await operator.skein(['stack', 'rollback', 'shop'])
  return (await conclude(operator, earlier, output, scene)) ?? deployWithoutBuild(operator, next, scene)
}

/** Starts a rolling update, pauses it for `seconds`, checks that it is still paused, and resumes it. */
async function pause(operator: Operator, seconds: number, scene: Scene): Promise<FollowUp> {
  const next = { ...operator.shop, app: await operator.release('good') }
  const service = `shop_${next.names.app}`
  const before = (await runningOn(scene.quietHosts)).map(({ id }) => id)
  let output = await operator.deploy(next, ['--detach'])
  const hasBegun = async (): Promise<boolean> => {
    const running = await runningOn(scene.quietHosts)
    return scene.hasFault || running.some(({ service, id }) => service === next.names.app && !before.includes(id))
  }
  if (output.code === 0)
    await operator.waitUntil('a new container runs', async () => ((await hasBegun()) ? undefined : 'none does'))
  if (output.code === 0) output = await operator.skein(['rollout', 'pause', service])
  await sleep(seconds * 1_000)
  const { rollout } = (await operator.read<{ rollout?: { phase: string } }>('service', 'inspect', service)) ?? {}
  if (output.code === 0 && rollout !== undefined && rollout.phase !== 'paused')
    throw new BrokenPromise('truth', `the pause exited 0, but the rollout is ${rollout.phase}`)
  if (output.code === 0) output = await operator.skein(['rollout', 'resume', service])
  return conclude(operator, next, output, scene)
}

/** Scales the app up while only `crowded` accepts tasks, and checks that a rebalance spreads the replicas evenly. */
async function rebalance(operator: Operator, crowded: Host, scene: Scene): Promise<FollowUp> {
  const { shop, site } = operator
  const service = `shop_${shop.names.app}`
  const scale = (replicas: number, ...flags: string[]) => operator.skein(['service', 'scale', `${service}=${replicas}`, ...flags])
  const others = site.hosts.filter((host) => host !== crowded)
  for (const { name } of others) await operator.skein(['node', 'pause', name])
  await scale(crowdedReplicas, '--detach')
  for (const { name } of others) await operator.insist(['node', 'activate', name])
  await scale(crowdedReplicas)
  const output = await operator.skein(['service', 'rebalance', service])
  const running = (await runningOn(site.hosts)).filter((each) => each.service === shop.names.app)
  const counts = site.hosts.map((host) => running.filter((each) => each.host === host).length)
  const short = site.hosts.filter((_, at) => (counts[at] ?? 0) < Math.max(...counts) - 1).map(({ name }) => name)
  if (output.code === 0 && short.length > 0 && !isExcused(operator, short))
    throw new BrokenPromise('truth', `the rebalance exited 0, but the hosts run ${counts.join(', ')} replicas: ${output.stdout}`)
  return conclude(operator, shop, await scale(shop.replicas), scene)
}

async function drain(operator: Operator, host: Host, seconds: number): Promise<FollowUp> {
  const repaired = operator.checker.journal.disturb('drain', host.name)
  // The host may have data. The exceptions tolerate its outage only because the operator asks for it.
  const output = await operator.skein(['node', 'drain', host.name, '--force'])
  const [left] = output.code === 0 ? await runningOn([host]) : []
  if (left !== undefined && !isExcused(operator, [host.name]))
    throw new BrokenPromise('truth', `the drain exited 0, but ${left.service} still runs on ${host.name}`)
  await sleep(seconds * 1_000)
  await operator.insist(['node', 'activate', host.name])
  repaired()
  return undefined
}

async function runJob(operator: Operator): Promise<FollowUp> {
  const { data } = operator.checker
  const before = await data.countReports()
  const output = await operator.skein(['job', 'run', 'shop_report'])
  const after = await data.countReports()
  if (output.code === 0 && before !== undefined && after === before)
    throw new BrokenPromise('truth', 'the run exited 0, but wrote no report')
  return undefined
}
