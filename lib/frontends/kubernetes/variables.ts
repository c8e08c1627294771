/**
 * Exports a task's environment variables to Kubernetes. Templates such as `{{.Task.Slot}}` become references to the downward API,
 * and values that contain a secret become references to a Secret.
 */

import { fillTemplates, hasTemplate } from '../../model/tasks/task-templates.js'
import type { EnvVar } from '../../runtime/drivers/kubernetes/pod-types.js'
import type { ExportDraft, ExportedService } from './draft.js'
import { looksSecret } from './images.js'
import { keyOf, type PayloadExporter } from './payloads.js'

const fields = {
  NODE_NAME: 'spec.nodeName',
  POD_NAME: 'metadata.name',
  POD_UID: 'metadata.uid',
  POD_INDEX: "metadata.labels['apps.kubernetes.io/pod-index']",
}

/** Whether a variable uses the replica number, `{{.Task.Slot}}`. Only the pods of a StatefulSet have such a number. */
export function usesSlot({ resolved }: ExportedService): boolean {
  return Object.values(resolved.task.env).some((value) => fillTemplates(value, { 'Task.Slot': '' }) !== value)
}

export function variablesOf(
  draft: ExportDraft,
  payloads: PayloadExporter,
  app: ExportedService,
  input: readonly EnvVar[] = [],
): readonly EnvVar[] {
  const values = {
    'Service.ID': app.spec.name,
    'Service.Name': app.spec.name,
    'Node.ID': '$(SKEIN_NODE_NAME)',
    'Node.Hostname': '$(SKEIN_NODE_NAME)',
    'Node.Platform.OS': 'linux',
    'Task.ID': '$(SKEIN_POD_UID)',
    'Task.Name': '$(SKEIN_POD_NAME)',
    ...(!app.isJob && { 'Task.Slot': '$(SKEIN_POD_INDEX)' }),
  }
  const { env } = app.resolved.task
  const isHidden = (name: string) => [env[name] ?? '', `${name}=${env[name]}`].some((text) => draft.input.holdsSecret?.(text))
  const hidden = input.map(({ name }) => name).filter(isHidden)
  if (hidden.length > 0)
    draft.note(app, 'task.env', `${hidden.join(', ')}: the values hold a secret, so they come from a Secret that you create`)
  const references = hidden.map((name) => ({
    name,
    valueFrom: { secretKeyRef: { name: payloads.variables(app, hidden), key: keyOf(name) } },
  }))
  const filled = input
    .filter(({ name }) => !hidden.includes(name))
    .map(({ name, value = '' }) => ({
      name,
      value: name === 'SKEIN_PAYLOAD' ? value : fillTemplates(value, values),
    }))
  for (const { name, value } of filled)
    if (name !== 'SKEIN_PAYLOAD' && hasTemplate(value))
      draft.note(app, `task.env.${name}`, 'Kubernetes has no value for this template')
  const likelySecrets = filled.filter(
    ({ name, value }) => (value !== '' && looksSecret(name)) || /:\/\/[^\s/:@]*:[^\s/@]+@/.test(value),
  )
  if (likelySecrets.length > 0) {
    const names = likelySecrets.map(({ name }) => name).join(', ')
    draft.note(app, 'task.env', `${names}: the values appear in the manifests; move them to a Secret before you commit those`)
  }
  // A reference is expanded only if its variable comes earlier.
  const sources = Object.entries(fields)
    .filter(([name]) => filled.some(({ value }) => value.includes(`$(SKEIN_${name})`)))
    .map(([name, fieldPath]) => ({ name: `SKEIN_${name}`, valueFrom: { fieldRef: { fieldPath } } }))
  return [...sources, ...filled, ...references]
}
