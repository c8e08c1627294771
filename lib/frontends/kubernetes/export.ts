/** Converts a stack to Kubernetes manifests, service by service. Settings that cannot be translated are returned as notes. */

import { SkeinError } from '../../base/errors.js'
import { isContainer } from '../../model/nodes/driver-abilities.js'
import type { ResolvedServiceSpec, ServiceSpec } from '../../model/spec/service.js'
import { promisesOf } from '../../model/spec/spec-promises.js'
import { withServiceValues } from '../../model/tasks/task-templates.js'
import { variableOf } from '../../model/traffic/port.js'
import { withPorts } from '../../model/traffic/resolve-ports.js'
import { podGapsOf } from '../../runtime/drivers/kubernetes/pod-gaps.js'
import { plainName } from '../../runtime/drivers/kubernetes/pod-names.js'
import { addAutoscaler, addBudget } from './autoscale.js'
import { ExportDraft, type ExportedService } from './draft.js'
import { resolveForExport, specGapsOf } from './field-mapping.js'
import { imagesOf } from './images.js'
import { addIngress } from './ingress.js'
import type { ExportInput, StackExport } from './input.js'
import { addPreDeploy } from './jobs.js'
import { PayloadExporter } from './payloads.js'
import { ServiceExporter } from './services.js'
import { StorageExporter } from './storage.js'
import { addWorkload } from './workload.js'

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION if an image needs a registry, ERR_SKEIN_INVALID_STACK if no service has an image,
 * or if a command holds a secret */
export function exportStack(input: ExportInput): StackExport {
  const draft = new ExportDraft(input)
  const apps = appsOf(draft)
  const payloads = new PayloadExporter(draft)
  const storage = new StorageExporter(draft, apps, payloads)
  const services = new ServiceExporter(draft, apps)
  const parts = {
    draft,
    payloads,
    storage,
    images: imagesOf(draft, apps),
    apps: new Map(apps.map((app) => [app.spec.name, app])),
  }
  for (const app of apps) {
    for (const { path, why } of [...podGapsOf(app.resolved.task), ...specGapsOf(app.spec)]) draft.note(app, path, why)
    rejectSecrets(draft, app)
    addPreDeploy(parts, app)
    const workload = addWorkload(parts, app, () => services.headlessName(app))
    services.add(app)
    addIngress(draft, app, apps, payloads)
    addAutoscaler(draft, app, workload)
    addBudget(draft, app)
  }
  return { stack: input.stack, manifests: draft.manifests, commands: draft.commands, notes: draft.notes }
}

/** A variable or a file can move to a Secret. A command or a label cannot, and would publish the value. */
function rejectSecrets({ input }: ExportDraft, { spec }: ExportedService): void {
  const { command, container, health, ready } = spec.task
  const texts = {
    command: [...(command ?? []), ...(container?.entrypoint ?? [])],
    'health check': [...(health?.command ?? []), ...(ready?.command ?? [])],
    'pre-deploy command': spec.preDeploy?.command ?? [],
    label: [...Object.values(spec.labels ?? {}), ...Object.values(container?.labels ?? {})],
  }
  // A whole word that equals a secret, such as a user name, may be a coincidence. The prefix leaves only long values to match.
  const [location] = Object.entries(texts).find(([, values]) => values.some((word) => input.holdsSecret?.(`: ${word}`))) ?? []
  if (location === undefined) return
  const message = `a ${location} of ${spec.name} holds the value of a secret, which would appear in the manifests; pass it in a variable or a file`
  throw new SkeinError('ERR_SKEIN_INVALID_STACK', message, { file: input.stack })
}

/**
 * Selects the services that run containers, and gives each its Kubernetes name and its spec with defaults. `draft.note` records a
 * message for the user, and returns undefined.
 */
function appsOf(draft: ExportDraft): readonly ExportedService[] {
  const { stack, services, exposed } = draft.input
  const specs = services.filter(
    (spec) =>
      isContainer(spec.task) ||
      draft.note({ spec }, '', 'left out, because a pod needs an image; give the service `image` or `build`'),
  )
  if (specs.length === 0) {
    const message = `no service of ${stack} has an image, and Kubernetes runs only containers; give the services \`image\` or \`build\``
    throw new SkeinError('ERR_SKEIN_INVALID_STACK', message, { file: stack })
  }
  // Reserve the names that are already valid first, so that a renamed service cannot take one of them.
  const isValid = ({ name }: ServiceSpec) => Number(plainName(draft.short(name)) === draft.short(name))
  const names = new Map(
    specs.toSorted((a, b) => isValid(b) - isValid(a)).map((spec) => [spec, draft.take('Service', draft.short(spec.name))]),
  )
  return specs.map((spec) => {
    const resolved = withTargets(resolveForExport(spec))
    const { mode, restart, ports, task } = resolved
    const serves = ports ?? task.health ?? task.ready ?? spec.autoscale ?? exposed?.get(spec.name)?.[0]
    const isJob = mode.job !== undefined || (restart.when === 'none' && !mode.isGlobal && serves === undefined)
    return {
      name: names.get(spec) as string,
      spec,
      resolved: { ...resolved, task: withServiceValues(resolved) },
      promises: promisesOf(spec),
      isJob,
    }
  })
}

/** A node gives a free port to a task whose port has no `target`. A pod has all ports to itself, so a fixed one will do. */
function withTargets(spec: ResolvedServiceSpec): ResolvedServiceSpec {
  if (spec.ports === undefined) return spec
  const taken = new Set(spec.ports.map(({ target }) => target))
  const chosen: Record<string, string> = {}
  let next = 8080
  const ports = spec.ports.map((port) => {
    if (port.target !== undefined) return port
    while (taken.has(next)) next++
    chosen[variableOf(port)] ??= String(next++)
    return { ...port, target: Number(chosen[variableOf(port)]) }
  })
  return withPorts({ ...spec, task: { ...spec.task, env: { ...spec.task.env, ...chosen } } }, ports)
}
