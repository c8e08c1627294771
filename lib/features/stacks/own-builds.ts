/**
 * Judges the images that a stack's deploys have built. A tag still points to its newest build after the deploy was refused,
 * failed or was rolled back, so a deploy without a build must be told which image to use instead. Pure.
 */

import { tagName } from '../../model/data/stored-image.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import { marksOf } from '../../model/stacks/release.js'
import { builtImagesMax, type DeployedBuild } from '../../model/stacks/release-run.js'
import { type ImagePin, imageText, pinOf } from '../../model/stacks/retained-service.js'
import { isProven, restoresGood } from '../../model/tasks/rollout.js'
import type { StackMemory } from '../../protocol/contract/data/stack-memory.js'
import type { Op } from '../../protocol/store/command.js'
import { servicesOfStack } from '../../protocol/store/resources/release/capture.js'
import { markedReleases } from '../../protocol/store/resources/release/marks.js'
import { removedSpecsOf } from '../../protocol/store/resources/release/queries.js'
import type { StackIdentity } from '../../protocol/store/resources/release/rows.js'
import type { StoreView } from '../../protocol/store/view.js'
import { tagOf } from './images/known.js'
import { evaluateRelease } from './outcomes.js'

/** The image that one release gives one service. */
interface Use {
  readonly release: number
  readonly service: string
  readonly pin: ImagePin
  readonly verdict: 'good' | 'rejected' | 'undone'
}

/** The builds that a deploy without a build must avoid, and each service's latest good image. */
export function judgeBuilds(
  view: StoreView,
  of: StackIdentity,
  nowMs: number,
): Pick<StackMemory, 'rejected' | 'undone' | 'lastGood'> {
  const { builds, uses } = buildsOf(view, of, nowMs)
  const bad = builds.filter(({ isGood }) => !isGood)
  if (bad.length === 0) return {}
  // The history may have lost a service's good image, or never had it.
  const running = servicesOfStack(view, of).flatMap((service) => {
    const pin = pinOf(service.spec)
    const isGood = (isProven(service) || restoresGood(service)) && !bad.some(({ image }) => image === imageText(pin ?? {}))
    return pin !== undefined && isGood ? { service: service.spec.name, pin } : []
  })
  const good = [...running, ...uses.filter(({ verdict }) => verdict === 'good')]
  const lastGood = [...new Map(good.map(({ service, pin }) => [service, { service, pin }])).values()]
  return {
    rejected: bad.flatMap(({ image, release, isUndone }) => (isUndone ? [] : { image, release })),
    undone: bad.flatMap(({ image, release, services, isUndone }) =>
      isUndone ? { image, release, kept: lastGood.filter(({ service }) => services.includes(service)) } : [],
    ),
    lastGood,
  }
}

/** What a new release inherits, because a tag can outlive the retained history. */
export function buildsToInherit(view: StoreView, of: StackIdentity, nowMs: number): readonly DeployedBuild[] {
  const present = [...presentSpecsOf(view, of).values()].map(({ task }) => imageText(task))
  return buildsOf(view, of, nowMs)
    .builds.flatMap(({ isGood, ...build }) => (isGood && !present.includes(build.image) ? [] : build))
    .slice(-builtImagesMax)
}

/** Forgets the builds that await a release, once one has inherited them. */
export function forgetUnreleasedBuilds(view: StoreView, of: StackIdentity): readonly Op[] {
  return view
    .retainedServicesOf(of)
    .flatMap(({ name, built }) => (built ? { op: 'keptService.built', ...of, name, images: [] } : []))
}

/** Includes the services that `compose down` has removed. */
export function presentSpecsOf(view: StoreView, of: StackIdentity): ReadonlyMap<string, ServiceSpec> {
  const removed = removedSpecsOf(view, of)
  return new Map([...removed, ...servicesOfStack(view, of).map(({ spec }) => spec)].map((spec) => [spec.name, spec]))
}

/** The newest build of each tag. It is good if it has worked in every service that got it. */
function buildsOf(view: StoreView, of: StackIdentity, nowMs: number) {
  const releases = view.releasesOf(of).map(({ number, run, restoredBuilds }) => ({ number, run: run ?? restoredBuilds }))
  const submitted = releases.findLast(({ run }) => run !== undefined)
  const next = (submitted?.number ?? 0) + 1
  // `rejectedImages` is the list that skein 0.10.0 and earlier passed on for failed releases.
  const { earlierBuilds = [], rejectedImages = [] } = submitted?.run ?? {}
  const all: readonly (Omit<DeployedBuild, 'services'> & Partial<DeployedBuild>)[] = [
    ...releases.flatMap(({ number, run }) => (run?.builtImages ?? []).map((image) => ({ image, release: number }))),
    ...rejectedImages,
    ...earlierBuilds,
    ...view.retainedServicesOf(of).flatMap(({ built = [] }) => built.map((image) => ({ image, release: next }))),
  ]
  const newest = new Map(all.toSorted((a, b) => a.release - b.release).map((build) => [tagOf(build.image), build]))
  const uses = newest.size === 0 ? [] : usesOf(view, of, nowMs)
  const builds = [...newest.values()].flatMap(({ image, release, ...inherited }) => {
    // The user has pushed an image to the cluster under this tag since.
    if (view.imageTag(tagName(image.replace(/@.*/, '')), of.namespace)?.isBuilt === false) return []
    const own = uses.filter((use) => use.release >= release && imageText(use.pin) === image)
    const services = [...new Set([...(inherited.services ?? []), ...own.map(({ service }) => service)])]
    const isUndone = inherited.isUndone === true || own.some(({ verdict }) => verdict === 'undone')
    const hasWorked = ({ service }: Use): boolean => own.some((use) => use.service === service && use.verdict === 'good')
    const isGood = !isUndone && own.length > 0 && own.every(hasWorked)
    return { image, release, services, ...(isUndone && { isUndone }), isGood }
  })
  return { builds, uses }
}

/** Oldest first. */
function usesOf(view: StoreView, of: StackIdentity, nowMs: number): readonly Use[] {
  const uses: Use[] = []
  // While a release is being written, it lists the specs from before.
  for (const release of markedReleases(view, of).filter(({ stage }) => stage !== 'writing')) {
    const { outcome } = evaluateRelease(view, release, nowMs)
    for (const entry of release.services) {
      const spec = view.releasedSpec(release, entry.digest)
      const pin = spec && pinOf(spec)
      const { worked, undone } = marksOf(release, entry)
      const isSelected = release.selection?.includes(entry.name) ?? true
      const isGood = worked || (isSelected && (outcome === 'succeeded' || outcome === 'under-way'))
      const verdict = !isGood ? 'rejected' : undone ? 'undone' : 'good'
      if (pin !== undefined) uses.push({ release: release.number, service: entry.name, pin, verdict })
    }
  }
  if (view.releasesOf(of).at(-1)?.outcome === 'under-way') return uses
  // An update to an earlier image leaves no mark, and neither does a service's rollback below feature level 11.
  for (const [service, { task }] of presentSpecsOf(view, of)) {
    const images = uses.flatMap((use) => (use.service === service && use.verdict === 'good' ? imageText(use.pin) : []))
    if (images.at(-1) === imageText(task) || !images.includes(imageText(task))) continue
    for (const [at, use] of uses.entries())
      if (use.service === service && imageText(use.pin) === images.at(-1)) uses[at] = { ...use, verdict: 'undone' }
  }
  return uses
}
