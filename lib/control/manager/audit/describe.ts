/** Decides what the audit trail holds of a call. It copies only the parameters that are named here, so no secret gets in. Pure. */

import { SkeinError } from '../../../base/errors.js'
import { retryClassOf } from '../../../base/retry.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { parseTaskId } from '../../../model/tasks/task.js'
import type { AuditFacts } from '../../../model/tenants/audit.js'
import { allNamespaces, defaultNamespace, inNamespace } from '../../../model/tenants/namespace.js'
import { settingGroups } from '../../../model/tenants/tenant.js'
import type { StreamHead } from '../../../protocol/contract/call.js'
import { type AnyMethod, traitsOf } from '../../../protocol/contract/control.js'
import type { AuditPolicy } from '../../../protocol/contract/define.js'
import { confinedNamespaceOf, type Principal } from '../../../protocol/contract/principal.js'
import { namespaceView } from '../../../protocol/store/namespace-view.js'
import type { StoreView } from '../../../protocol/store/view.js'

/** The first of these parameters that a call has names its object. */
const names = ['spec.name', 'ref', 'name', 'stack', 'service', 'task', 'registry', 'settings.image', 'image', 'queue']
/** An exec shows only its program, because passwords are often typed as arguments. */
const details = {
  role: 'role',
  replicas: 'replicas',
  availability: 'availability',
  action: 'action',
  to: 'to',
  'rollback to': 'rollbackTo',
  node: 'node',
  force: 'force',
  paused: 'isPaused',
  allow: 'settings.allow',
  image: 'spec.task.image',
  program: 'request.command.0',
  'copy from': 'request.from',
  'copy into': 'request.into',
  path: 'request.path',
}
const charsMax = 120

/**
 * What the trail records of a call: the writes that it makes (`changes`), the call itself before it runs (`always`), or only its
 * rejection (`refusals`).
 * @param params Must be valid.
 */
export function auditingOf(method: AnyMethod, params: unknown): AuditPolicy {
  const { audit, effect, access, keyRole } = traitsOf(method)
  if (audit !== undefined) return typeof audit === 'string' ? audit : audit.choose(params as never)
  // Apps (key role `coordinator`) and node agents write all the time, and their entries would crowd out the actions of people.
  return effect === 'write' && access !== 'agents' && keyRole !== 'coordinator' ? 'changes' : 'refusals'
}

function isAudited(method: AnyMethod): boolean {
  return typeof traitsOf(method).audit === 'object' || auditingOf(method, undefined) !== 'refusals'
}

/** @param params Need not be valid. */
export function describeCall(
  view: StoreView,
  method: AnyMethod,
  params: unknown,
  principal: Principal,
  namespace: string,
): AuditFacts {
  const input = names.map((path) => textAt(params, path)).find((each) => each !== undefined) ?? ''
  const seen = namespaceView(view, { namespace })
  const named = seen.secret(input) ?? seen.config(input) ?? seen.network(input) ?? view.node(input)
  const parts = Object.entries(details).flatMap(([label, path]) => {
    const value = textAt(params, path)
    return value === undefined || value === 'false' ? [] : `${label} ${value}`
  })
  // A task's id tells a reader nothing, and its service may be gone by then, as after an attached run.
  const ofTask = seen.service(parseTaskId(input)?.service ?? '')
  if (ofTask !== undefined) parts.unshift(`service ${ofTask.spec.name}`)
  return {
    by: principal.name || principal.node || principal.role,
    from: principal.from ?? '',
    action: method,
    name: seen.service(input)?.spec.name ?? named?.name ?? input,
    detail: parts
      .join(', ')
      .slice(0, 2 * charsMax)
      .toWellFormed(),
    ...inNamespace(namespace),
  }
}

/**
 * Undefined for an error that is no rejection, and for an operator's own mistakes in `default`. An error's message may quote what the
 * caller sent, so the entry has only its code, and the setting or limit that it names.
 */
export function describeRejection(
  view: StoreView,
  method: AnyMethod,
  params: unknown,
  { principal, namespace: requested }: StreamHead & { readonly principal: Principal },
  error: unknown,
): AuditFacts | undefined {
  if (!(error instanceof SkeinError)) return undefined
  const { code, detail } = error as SkeinError
  if (isReadOfStack(method, params, principal)) return undefined
  const named = requested === allNamespaces ? undefined : requested
  const namespace = confinedNamespaceOf(principal) ?? named ?? defaultNamespace
  if (code !== 'ERR_SKEIN_FORBIDDEN') {
    const isTransient = retryClassOf(error) !== undefined || notRejections.has(code)
    const isWatched = principal.key !== undefined || namespace !== defaultNamespace
    if (isTransient || !isWatched || !isAudited(method)) return undefined
  }
  const fields = describeCall(view, method, params, principal, namespace)
  const cause =
    named !== undefined && named !== namespace ? `namespace ${named}` : (textAt(detail, 'path') ?? textAt(detail, 'what'))
  return { ...fields, detail: [fields.detail, cause].filter(Boolean).join(', '), error: code }
}

/**
 * True for a viewer's read by stack label. `stacks.get` also tries to list the stack's secrets, and for a viewer that rejection
 * is expected.
 */
function isReadOfStack(method: AnyMethod, params: unknown, { key }: Principal): boolean {
  const { filter } = (params ?? {}) as { readonly filter?: { readonly labels?: unknown } }
  return traitsOf(method).effect === 'read' && key?.role === 'viewer' && stackLabel in Object(filter?.labels)
}

/** The call may have happened, or its caller simply tries again. */
const notRejections = new Set<string>([
  'ERR_SKEIN_ABORTED',
  'ERR_SKEIN_BUSY',
  'ERR_SKEIN_NO_QUORUM',
  'ERR_SKEIN_OUTCOME_UNKNOWN',
  'ERR_SKEIN_STOPPED',
  'ERR_SKEIN_TIMEOUT',
  'ERR_SKEIN_VERSION_CONFLICT',
])

/** A plain value as text; of a program, only the first word. A user and password before an `@`, as in a mistyped registry, are left out. */
function textAt(root: unknown, path: string): string | undefined {
  let value = root
  for (const key of path.split('.'))
    value = typeof value === 'object' && value !== null ? (value as Record<string, unknown>)[key] : undefined
  if (path === details.allow && Array.isArray(value))
    value = settingGroups.filter((group) => (value as unknown[]).includes(group)).join(' ') || 'none'
  if (typeof value !== 'string' && typeof value !== 'number' && typeof value !== 'boolean') return undefined
  const text = String(value).slice(0, 1024)
  const word = path === details.program ? (text.trim().split(/[\s=]/)[0] as string) : text
  // Copy the characters, because a slice would keep the whole text alive.
  return [...word.replace(/^[^/].*:.*@(?!sha256:)/s, '').toWellFormed()].slice(0, charsMax).join('')
}
