/**
 * Copies a stack's current services into its release, which is the stored record of one deploy and the target of a rollback. A
 * stack's releases share equal specs by digest, and a spec is deleted when no release refers to it. Runs on every manager. Pure.
 */

import { createHash } from 'node:crypto'
import { encode } from '../../../../base/wire/codec.js'
import { isOneOff } from '../../../../model/spec/one-off.js'
import type { Service, ServiceSpec } from '../../../../model/spec/service.js'
import type { Release, ReleaseChange, ReleasedService, UsedDefinition } from '../../../../model/stacks/release.js'
import { specsStoredBy } from '../../../../model/stacks/release.js'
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

/** The release with the stack's present services. What differs from its last capture is added to its changes. */
export function captureRelease(draft: StoreDraft, release: Release): Release {
  const { tables } = draft
  const uses = new Map<string, UsedDefinition>()
  const created: ReleaseChange[] = []
  const services = servicesOfStack(tables, release).map((service): ReleasedService => {
    const { spec, specVersion } = attemptedSpecOf(release, service)
    const { digest, sizeBytes } = measureSpec(spec)
    if (tables.releasedSpec(release, digest) === undefined)
      draft.write({ kind: 'releasedSpec', key: releasedSpecKey(release, digest), record: spec })
    for (const { kind, record } of definitionsOf(tables, service, specVersion)) {
      if (record === undefined || uses.has(record.id)) continue
      uses.set(record.id, { kind, name: record.name, id: record.id })
      if (record.createdAtMs >= release.startedAtMs) created.push({ kind, action: 'create', name: record.name })
    }
    return { name: spec.name, id: service.id, specVersion, digest, sizeBytes }
  })
  const changes = [...created, ...changesOfServices(release, services)]
  return { ...release, services, uses: [...uses.values()], changes }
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

/** The networks, secrets and configs that this version of the service uses. */
function definitionsOf(view: StoreView, { id, spec, namespace }: Service, specVersion: number) {
  const { networks = [], secrets = [], configs = [] } = view.spec(id, specVersion)?.task ?? {}
  return [
    ...networks.map((use) => ({ kind: 'network', record: view.network(use.id) }) as const),
    ...secrets.map((use) => ({ kind: 'secret', record: view.secret(use.id) }) as const),
    ...secretsOfRoutes(spec.routes).map((name) => ({ kind: 'secret', record: view.secretByName(name, namespace) }) as const),
    ...configs.map((use) => ({ kind: 'config', record: view.config(use.id) }) as const),
  ]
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
