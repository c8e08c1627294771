/** A rollback keeps the current value of a secret that another stack owns, because that stack no longer accepts the old one. */

import type { ServiceSpec } from '../../../model/spec/service.js'
import { namesUsed, presentGeneration, withGenerations } from '../../../model/stacks/generations.js'
import { generationLabel, stackLabel } from '../../../model/stacks/stack-label.js'
import { defaultNamespace } from '../../../model/tenants/namespace.js'
import type { StoreView } from '../../../protocol/store/view.js'

export function withPresentSecrets(view: StoreView, namespace: string | undefined, spec: ServiceSpec): ServiceSpec {
  const used = namesUsed(spec, 'secret')
  if (used.length === 0) return spec
  const stored = [...view.secretsIn(namespace ?? defaultNamespace)]
  const services = [...view.servicesIn(namespace ?? defaultNamespace)]
  const names = used.flatMap((name) => {
    const secret = view.secretByName(name, namespace)
    // The owner may have removed the outdated generation.
    const first = secret ? (secret.labels[generationLabel] ?? name) : name.replace(/-\d+$/, '')
    const present = presentGeneration('secret', first, stored, services) ?? presentGeneration('secret', name, stored, services)
    return present && present.labels[stackLabel] !== spec.labels?.[stackLabel] ? [[name, present.name] as const] : []
  })
  return withGenerations(spec, 'secret', new Map(names))
}
