/**
 * A stack in Compose mode follows Docker Compose's defaults, and runs on one node through a generated placement constraint. Its
 * record says which node that is now, and tracks the files of the project directory that its services mount there.
 */

import type { InNamespace } from '../tenants/namespace.js'
import { stackLabel } from './stack-label.js'
import { modeLabels, modeOfService } from './stack-mode.js'

export interface StackRef extends InNamespace {
  readonly stack: string
}

/** The replicated record. A stack that has none runs on the node that its labels name. */
export interface StackNode extends StackRef {
  /** The node's name. The node may have left the cluster. */
  readonly node: string
  /** The project files that have not been seen on the node since it changed. Tasks that mount them wait. */
  readonly awaited: readonly string[]
  /** After disaster recovery: those of `awaited` that the backup holds. Absent once the stack has its node and these files. */
  readonly inBackup?: readonly string[]
  /** After disaster recovery: the Compose files that have yet to return from the backup. No task waits for them. */
  readonly composeFiles?: readonly string[]
  /** The project files that the last backup could not read. */
  readonly unsaved: readonly { readonly path: string; readonly why: string }[]
}

interface Placed {
  readonly labels?: Readonly<Record<string, string>>
  readonly placement?: { readonly constraints?: readonly string[] }
}

export function nodeConstraint(node: string): string {
  return `node.name == ${node}`
}

/** Undefined unless the service belongs to a stack in Compose mode. */
export function composeStackOf(spec: Placed): string | undefined {
  return modeOfService(spec) === 'compose' && spec.labels?.[modeLabels.node] !== undefined ? spec.labels[stackLabel] : undefined
}

/** The constraint that Compose mode has generated, which means "the stack's node". Undefined if the file places the service. */
export function stackConstraintOf(spec: Placed): string | undefined {
  if (composeStackOf(spec) === undefined || spec.labels?.[modeLabels.pinned] !== undefined) return undefined
  const constraint = nodeConstraint(spec.labels?.[modeLabels.node] ?? '')
  return spec.placement?.constraints?.includes(constraint) ? constraint : undefined
}

/** Rewrites the generated constraint and the node label for a stack that is now on `node`. */
export function onStackNode<Spec extends Placed>(spec: Spec, node: string): Spec {
  const [was, now] = [stackConstraintOf(spec), nodeConstraint(node)]
  if (was === undefined || was === now) return spec
  const constraints = spec.placement?.constraints?.map((each) => (each === was ? now : each))
  return { ...spec, labels: { ...spec.labels, [modeLabels.node]: node }, placement: { ...spec.placement, constraints } }
}

/** The command that moves a stack, ready for a shell. */
export function stackMoveCommand({ stack, namespace }: StackRef, node = 'NODE'): string {
  return `skein stack move ${stack} --to ${node}${namespace === undefined ? '' : ` --namespace ${namespace}`}`
}
