/** Labels become annotations, because Kubernetes restricts the values of its labels. */

import { annotationsOf, isLabelKey } from '../drivers/kubernetes/pod-names.js'
import type { Texts } from '../drivers/kubernetes/pod-types.js'
import { isPrivateLabel } from '../model/hidden.js'
import type { App, Draft } from './draft.js'

export function annotationsFrom(draft: Draft, app: App, labels: Texts | undefined, at: string): Texts | undefined {
  const own = Object.entries(labels ?? {}).filter(([key]) => !key.startsWith('com.docker.stack.'))
  const kept = own.filter(([key]) => !/^traefik\./i.test(key) && !isPrivateLabel(key))
  if (kept.length < own.length)
    draft.note(app, at, "Traefik's labels are left out; the routes that skein reads in them become an Ingress")
  const invalid = kept.flatMap(([key]) => (isLabelKey(key) ? [] : key))
  if (invalid.length > 0) draft.note(app, at, `${invalid.join(', ')}: not valid as the key of an annotation`)
  return annotationsOf(Object.fromEntries(kept))
}
