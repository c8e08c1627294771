/**
 * Finds the projects of the stacks in Compose mode, also of those that are down: their node, the paths that their services mount
 * read-only, and their Compose files.
 */
import { dataOf } from '../../../model/data/volume.js'
import { modeLabels } from '../../../model/stacks/stack-mode.js'
import { composeStackOf, type StackNode } from '../../../model/stacks/stack-node.js'
import { inNamespace, namespaceOf } from '../../../model/tenants/namespace.js'
import {
  composePathsAmong,
  composeStacks,
  type ProjectPath,
  projectPathsAmong,
  type StackSpec,
  stackNodeOf,
  stackSpecsOf,
} from '../../../protocol/store/resources/stack/queries.js'
import { stackKey } from '../../../protocol/store/resources/stack/rows.js'
import { volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { plannedIn } from '../transfers/adopt.js'
import { inspectTimeoutMs, type TransferDeps } from '../transfers/begin.js'
import { readFilesTimeoutMs } from './read-files.js'

export interface Project {
  readonly stack: Pick<StackNode, 'stack' | 'namespace' | 'node'>
  /** The names of the stack's services. */
  readonly services: readonly string[]
  readonly mounted: readonly ProjectPath[]
  /** The paths at which it may have Compose files. */
  readonly composePaths: readonly string[]
  /** Set for the services that `compose down` has removed. A stack can have both kinds. */
  readonly isDown?: true
}

/** Those that are up come first. Pure. */
export function projectsIn(view: StoreView): readonly Project[] {
  return [...composeStacks(view).map((stack) => upProject(view, stack)), ...removedProjects(view)]
}

export function upProject(view: StoreView, stack: StackNode): Project {
  return projectOf(view, stack, stackSpecsOf(view, stack))
}

function projectOf(view: StoreView, stack: Project['stack'], specs: readonly StackSpec[]): Project {
  const services = specs.map(({ service }) => service.spec.name)
  return { stack, services, mounted: projectPathsAmong(specs), composePaths: composePathsAmong(view, specs) }
}

/** `compose down` keeps a stack's volumes in backups, and so the files that its services need with them. */
function removedProjects(view: StoreView): readonly Project[] {
  const removed = [...view.retainedServices()].flatMap(({ removed, stack, namespace }) => {
    if (removed === undefined || composeStackOf(removed) === undefined) return []
    const service = { id: '', spec: removed, ...inNamespace(namespace) }
    return { of: { stack, ...inNamespace(namespace) }, service, spec: plannedIn(view, namespaceOf(service), '', removed).spec }
  })
  return [...new Map(removed.map(({ of }) => [stackKey(of), of]))].flatMap(([key, of]) => {
    const own = removed.filter((each) => stackKey(each.of) === key)
    // The services are gone, so look up the volumes of replica 1 without a service id.
    const data = own.flatMap(({ spec }) => dataOf(spec, '', 1)).find(({ name }) => view.volume(name)?.hasData)
    if (data === undefined) return []
    const node =
      stackNodeOf(view, of)?.node ?? volumeOwnerOf(view, data.name)?.nodeName ?? own[0]?.spec.labels[modeLabels.node] ?? ''
    return { ...projectOf(view, { ...of, node }, own), isDown: true as const }
  })
}

/** Those of the paths that are files on the node. A directory does not count, because `.env` is often a Python environment. */
export async function presentFiles(
  { engines }: TransferDeps,
  node: string,
  paths: readonly string[],
): Promise<readonly string[]> {
  const inspections = paths.length === 0 ? [] : await engines.call(node, 'inspectData', { sources: paths }, readFilesTimeoutMs)
  const possible = paths.filter((_, at) => inspections[at]?.state !== 'missing')
  // The peer's user may not be able to see them, so they are inspected from a container.
  const places = possible.map((source) => ({ source }))
  const looks = places.length === 0 ? [] : await engines.call(node, 'lookAtData', { places }, inspectTimeoutMs)
  return possible.filter((_, at) => looks[at]?.top?.holds === 'one-file')
}

/** Describes a Compose file to the code that copies project paths. */
export function unmountedPath(path: string): ProjectPath {
  return { path, mounts: [], inner: [], isSkipped: false }
}
