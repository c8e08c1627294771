/** What the histories of stacks hold. Pure. */
import type { ServiceSpec } from '../../../../model/spec/service.js'
import type { View } from '../../view.js'

/** What a rollback of any stack may bring back, each spec once. The images and blobs that these specs name must be kept. */
export function* releasedSpecs(view: View): Generator<{ readonly namespace: string | undefined; readonly spec: ServiceSpec }> {
  const seen = new Set<ServiceSpec>()
  for (const release of view.releases())
    for (const { digest } of release.services) {
      const spec = view.releasedSpec(release, digest)
      if (spec === undefined || seen.has(spec)) continue
      seen.add(spec)
      yield { namespace: release.namespace, spec }
    }
}

/** About what one name with its id or digest takes in a record. */
export const entryBytes = 128

/** The use of the quota. A spec that several releases hold counts once. */
export function releaseBytesIn(view: View, namespace: string): number {
  const specs = new Map<string, number>()
  let entries = 0
  for (const { services, uses, changes, scaled, overlap } of view.releasesIn(namespace)) {
    entries += 8 + services.length + uses.length + changes.length + scaled.length + (overlap?.leaving.length ?? 0)
    for (const { digest, sizeBytes } of services) specs.set(digest, sizeBytes)
  }
  return [...specs.values()].reduce((sum, each) => sum + each, entries * entryBytes)
}
