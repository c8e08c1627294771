/**
 * Rewrites the sources of bind mounts when a stack is deployed from a machine other than its node, where the client's paths mean
 * nothing. A redirect maps a client `path` to the path on the node, `to`.
 */

import { posix } from 'node:path'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { durablePathOf } from '../../../model/stacks/folder-copies.js'
import type { Stack, StackPath } from '../../../model/stacks/loaded-stack.js'
import { bindsOf, isBound, isMounted, type ModeContext, mapBinds, projectSourcesOf } from './context.js'
import type { StackHost } from './rules.js'

export interface PathRedirect extends Pick<StackPath, 'path' | 'name'> {
  readonly to: string
}

/** True for a path in a directory that a reboot or a clean-up job empties. */
export function isTemporary(path: string): boolean {
  return /^(?:\/private)?\/(?:tmp|var\/tmp|var\/folders|(?:var\/)?run|dev\/shm)\//.test(`${path}/`)
}

/**
 * The paths that the stack already mounts from its project directory `dir` on its node, or for which the cluster has recorded
 * data there (`isBound`). Paths that the file asks to upload (`send`) are left out.
 */
export function projectRedirects({ paths = [] }: Stack, context: ModeContext, dir: string): readonly PathRedirect[] {
  const inProject = context.running.flatMap(bindsOf).filter(({ source }) => isWithin(source, dir))
  return paths.flatMap(({ service, path, name, target, send }) => {
    if (target === undefined || send === true) return []
    const to = posix.join(dir, name)
    if (isMounted(to, context) || isBound(to, context) || inProject.some(({ source }) => isWithin(to, source)))
      return { path, name, to }
    // Data stays in the directory of its first deploy, which may be an earlier one.
    const before = context.running.filter((spec) => spec.name === service).flatMap(bindsOf)
    const retained = before.find((mount) => mount.target === target && mount.source.endsWith(`/${name}`))
    return retained === undefined ? [] : { path, name, to: retained.source }
  })
}

/**
 * Those of the redirects that lead to read-only project files which the stack has lost with a change of its node. A path that
 * vanishes on the same node is not among them, because its disk may only be unmounted.
 */
export function lostWithNode(
  redirects: readonly PathRedirect[],
  context: ModeContext,
  { host, isNew }: StackHost,
): readonly PathRedirect[] {
  const read = projectSourcesOf(context.running)
  const written = context.running.flatMap(bindsOf).filter(({ readOnly }) => !readOnly)
  return redirects.filter(({ to }) => {
    const isProjectFile = read.some((path) => isWithin(to, path)) && !written.some(({ source }) => isWithin(to, source))
    // Either this deploy gives the stack a new node, or the file has not been seen on the node since an earlier change.
    const isAwaited = isNew || host.awaited?.some((path) => isWithin(to, path))
    return isProjectFile && isAwaited && !host.present.includes(to)
  })
}

/** Redirects new writable folders, and all their mounts, from a temporary directory to a persistent location on the node. */
export function durableRedirects(
  { name: stack, paths = [], services }: Stack,
  context: ModeContext,
  namespace: string | undefined,
): readonly PathRedirect[] {
  const created = services.flatMap(bindsOf).filter(({ createSource }) => createSource)
  const own = paths.filter(
    ({ path, files }) => files === undefined && isTemporary(path) && created.some(({ source }) => source === path),
  )
  const exists = (path: string): boolean =>
    isMounted(path, context) || isBound(path, context) || context.hosts.some(({ present }) => present.includes(path))
  return own.flatMap(({ path, name }) => {
    const outermost = own.reduce((outer, each) => (isWithin(outer, each.path) ? each.path : outer), path)
    const tree = created.filter(({ source }) => isWithin(source, outermost))
    const to = durablePathOf(stack, name, namespace)
    const isNew = tree.some(({ readOnly }) => !readOnly) && !tree.some(({ source }) => exists(source))
    return isNew || (exists(to) && !isMounted(path, context)) ? { path, name, to } : []
  })
}

export function redirectPaths(specs: readonly ServiceSpec[], redirects: readonly PathRedirect[]): readonly ServiceSpec[] {
  const targets = new Map(redirects.map(({ path, to }) => [path, to]))
  return specs.map((spec) => mapBinds(spec, (mount) => ({ ...mount, source: targets.get(mount.source) ?? mount.source })))
}

function isWithin(path: string, directory: string): boolean {
  return `${path}/`.startsWith(`${directory}/`)
}
