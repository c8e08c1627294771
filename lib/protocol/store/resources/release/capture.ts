/**
 * Records a stack's services in its release, which is the stored record of one deploy and the target of a rollback. A stack's
 * releases share equal specs by digest, and a spec is deleted when no release refers to it. Runs on every manager. Pure.
 */

import { createHash } from 'node:crypto'
import { encode } from '../../../../base/wire/codec.js'
import { supports } from '../../../../model/capabilities.js'
import { isOneOff } from '../../../../model/spec/one-off.js'
import type { ConfigUse, SecretUse, Service, ServiceSpec } from '../../../../model/spec/service.js'
import type { Release, ReleaseChange, ReleasedService, UsedDefinition } from '../../../../model/stacks/release.js'
import { specsStoredBy } from '../../../../model/stacks/release.js'
import { type ReleaseRun, writtenBy } from '../../../../model/stacks/release-run.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import { namespaceOf } from '../../../../model/tenants/namespace.js'
import { secretsOfRoutes } from '../../../../model/traffic/http-route.js'
import type { StoreDraft } from '../../draft.js'
import type { StoreView } from '../../view.js'
import { releasedSpecKey, releaseKey } from './rows.js'

export function servicesOfStack(view: StoreView, of: Pick<Release, 'namespace' | 'stack'>): readonly Service[] {
  return [...view.servicesIn(namespaceOf(of))]
    .filter(({ spec }) => spec.labels?.[stackLabel] === of.stack && !isOneOff(spec))
    .sort((a, b) => (a.spec.name < b.spec.name ? -1 : 1))
}

/** A spec of a release, and the version of the service that has it. */
type CapturedSpec = Pick<Service, 'id' | 'spec' | 'specVersion'>
/** The version of a spec that the release has not written. */
export const unwritten = 0

/**
 * The release with the specs that were submitted for it, whether or not they were written, and whatever happened to the services
 * since. The stack's other services, and all of a release that its client executes, are recorded as they are now.
 */
export function captureRelease(draft: StoreDraft, release: Release): Release {
  const { tables } = draft
  const run = supports(tables.cluster, 'submittedSpecs') ? release.run : undefined
  const uses = new Map<string, UsedDefinition>()
  const created: ReleaseChange[] = []
  const present = servicesOfStack(tables, release).map((service) => ({ ...attemptedSpecOf(release, service), id: service.id }))
  const services = (run ? withSubmitted(tables, release, run, present) : present).map((captured): ReleasedService => {
    const { id, spec, specVersion } = captured
    const { digest, sizeBytes } = measureSpec(spec)
    if (tables.releasedSpec(release, digest) === undefined)
      draft.write({ kind: 'releasedSpec', key: releasedSpecKey(release, digest), record: spec })
    for (const { kind, record } of definitionsOf(tables, captured, release.namespace)) {
      if (record === undefined || uses.has(record.id)) continue
      uses.set(record.id, { kind, name: record.name, id: record.id })
      if (record.createdAtMs >= release.startedAtMs) created.push({ kind, action: 'create', name: record.name })
    }
    return { name: spec.name, id, specVersion, digest, sizeBytes }
  })
  const changes = [...created, ...(run ? changesOfSteps(run) : changesOfServices(release, services))]
  return { ...release, services, uses: [...uses.values()], changes }
}

function withSubmitted(view: StoreView, release: Release, run: ReleaseRun, present: readonly CapturedSpec[]): CapturedSpec[] {
  const specs = new Map(present.map((each) => [each.spec.name, each]))
  const writes = new Map(run.steps.flatMap((step, at) => (step.type === 'write' ? [[step.name, run.results[at]] as const] : [])))
  for (const { name, action, spec: submitted, found } of run.intent.services) {
    const { service, digest: stored, warning } = writes.get(name) ?? {}
    // A write without a digest was discarded by an operator, or was made by a manager of an earlier release.
    const digest = action !== 'write' ? found?.spec : (service ?? warning) ? stored : submitted
    const spec = digest === undefined ? undefined : view.releasedSpec(release, digest)
    const { id, specVersion } = service ?? (action !== 'write' && found ? found : { id: found?.id ?? '', specVersion: unwritten })
    if (action === 'prune') specs.delete(name)
    else if (spec !== undefined) specs.set(name, { id, spec, specVersion })
  }
  return [...specs.values()].sort((a, b) => (a.spec.name < b.spec.name ? -1 : 1))
}

export function measureSpec(spec: ServiceSpec): Pick<ReleasedService, 'digest' | 'sizeBytes'> {
  const encoded = encode(spec)
  return { digest: createHash('sha256').update(encoded).digest('base64url').slice(0, 22), sizeBytes: encoded.length }
}

/**
 * The spec that the deploy tried to apply. It is the service's previous spec if the update failed and was rolled back while the
 * deploy was still writing other services.
 */
function attemptedSpecOf({ startedAtMs }: Release, service: Service): Pick<Service, 'spec' | 'specVersion'> {
  const { rollout, previous } = service
  const isUndone = rollout?.rollback?.failure !== undefined && rollout.startedAtMs > startedAtMs
  return isUndone && previous ? { spec: previous, specVersion: rollout.rollback.from } : service
}

/** The networks, secrets and configs that this version uses. For a spec that was never written, they are found by name. */
function definitionsOf(view: StoreView, { id, spec, specVersion }: CapturedSpec, namespace: string | undefined) {
  const { networks = [], secrets = [], configs = [] } = view.spec(id, specVersion)?.task ?? {}
  const named = specVersion === unwritten ? spec.task : {}
  const payloads = (kind: 'secret' | 'config', uses: readonly (string | SecretUse | ConfigUse)[] = []) =>
    uses
      .map((use) => (typeof use === 'string' ? use : 'secret' in use ? use.secret : use.config))
      .map((name) => ({ kind, record: view.payloadByName(kind, name, namespace) }))
  return [
    ...networks.map((use) => ({ kind: 'network', record: view.network(use.id) }) as const),
    ...(named.networks ?? []).map((name) => ({ kind: 'network', record: view.networkByName(name, namespace) }) as const),
    ...secrets.map((use) => ({ kind: 'secret', record: view.secret(use.id) }) as const),
    ...payloads('secret', [...(named.secrets ?? []), ...secretsOfRoutes(spec.routes)]),
    ...configs.map((use) => ({ kind: 'config', record: view.config(use.id) }) as const),
    ...payloads('config', named.configs),
  ]
}

/** The steps that undo a failure do not count, so that the history shows the attempt. */
function changesOfSteps(run: ReleaseRun): readonly ReleaseChange[] {
  const attempt = { ...run, steps: run.steps.slice(0, run.failure?.at) }
  const removed = writtenBy(attempt, 'remove')
  const found = new Set(run.intent.services.flatMap(({ name, found }) => (found ? name : [])))
  return [...writtenBy(attempt, 'write', 'stop', 'withdraw', 'remove').keys()]
    .sort()
    .map((name) => ({ kind: 'service', action: removed.has(name) ? 'remove' : found.has(name) ? 'update' : 'create', name }))
}

/** A service counts once, however often the deploy has written it. */
function changesOfServices(release: Release, now: readonly ReleasedService[]): readonly ReleaseChange[] {
  const digestsOf = (services: readonly ReleasedService[]) => new Map(services.map(({ name, digest }) => [name, digest]))
  const [before, after] = [digestsOf(release.services), digestsOf(now)]
  const earlier = new Map(release.changes.flatMap(({ kind, name, action }) => (kind === 'service' ? [[name, action]] : [])))
  return [...new Set([...earlier.keys(), ...before.keys(), ...after.keys()])].sort().flatMap((name): ReleaseChange[] => {
    const existed = earlier.has(name) ? earlier.get(name) !== 'create' : before.has(name)
    const isChanged = earlier.has(name) || before.get(name) !== after.get(name)
    if (!isChanged || (!existed && !after.has(name))) return []
    return [{ kind: 'service', action: existed ? (after.has(name) ? 'update' : 'remove') : 'create', name }]
  })
}

/** Replaces the releases of one stack. `was` must be all of them. */
export function writeReleases(draft: StoreDraft, was: readonly Release[], now: readonly Release[]): void {
  const stored = new Set(now.flatMap(specsStoredBy).map(({ digest }) => digest))
  for (const release of was.filter((each) => !now.includes(each))) {
    draft.write({ kind: 'release', key: releaseKey(release), record: undefined })
    for (const { digest } of specsStoredBy(release))
      if (!stored.has(digest)) draft.write({ kind: 'releasedSpec', key: releasedSpecKey(release, digest), record: undefined })
  }
  for (const record of now.filter((each) => !was.includes(each)))
    draft.write({ kind: 'release', key: releaseKey(record), record })
}
