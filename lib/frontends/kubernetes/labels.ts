/**
 * Converts a service's or container's labels to annotations for a Kubernetes export, because Kubernetes restricts the values of
 * its labels. The user gets a note about Traefik's labels and invalid keys, which are left out.
 * @param at The labels' path in the spec, for those notes.
 */

import { builtContainerLabel } from '../../model/spec/built-container.js'
import { isPrivateLabel } from '../../model/tenants/hidden.js'
import { annotationsOf, isLabelKey } from '../../runtime/drivers/kubernetes/pod-names.js'
import type { StringMap } from '../../runtime/drivers/kubernetes/pod-types.js'
import type { ExportDraft, ExportedService } from './draft.js'

export function annotationsFrom(
  draft: ExportDraft,
  app: ExportedService,
  labels: StringMap | undefined,
  at: string,
): StringMap | undefined {
  const own = Object.entries(labels ?? {}).filter(([key]) => !key.startsWith('com.docker.stack.') && key !== builtContainerLabel)
  const retained = own.filter(([key]) => !/^traefik\./i.test(key) && !isPrivateLabel(key))
  if (retained.length < own.length) draft.note(app, at, `Traefik's labels are left out; ${mappingOfRoutes(app)}`)
  const invalid = retained.flatMap(([key]) => (isLabelKey(key) ? [] : key))
  if (invalid.length > 0) draft.note(app, at, `${invalid.join(', ')}: not valid as the key of an annotation`)
  return annotationsOf(Object.fromEntries(retained))
}

/** Explains what becomes of the service's routes. A `note` in the spec means that another client, such as Docker's, wrote it. */
function mappingOfRoutes({ promises, spec }: ExportedService): string {
  if (promises.routes.length > 0) return 'the routes that skein reads in them become an Ingress'
  const hint = "; a deploy by Docker's client makes none, so export the stack file with -c"
  return `the service gets no Ingress, because it has no routes${spec.note === undefined ? '' : hint}`
}
