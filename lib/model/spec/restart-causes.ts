/** Says in words why a new spec replaces a service's tasks. It names no variable's value, which may be secret. Pure. */

import { isDeepStrictEqual } from 'node:util'
import { imageText } from '../stacks/retained-service.js'
import { resolveServiceSpec } from './resolve-service.js'
import { resolvedTaskFields } from './resolved-fields.js'
import type { ResolvedTask, ServiceSpec } from './service.js'
import { comparisonOf, haveSameProgram } from './spec-change.js'

type Describe = (was: ResolvedTask, now: ResolvedTask) => readonly string[]

const describers: Readonly<Partial<Record<keyof ResolvedTask, string | Describe>>> = {
  image: imageCause,
  localImage: imageCause,
  env: (was, now) => changedItems('variable', was.env, now.env),
  secrets: (was, now) => changedItems('secret', byFile(was.secrets), byFile(now.secrets)),
  configs: (was, now) => changedItems('config', byFile(was.configs), byFile(now.configs)),
  mounts: (was, now) => changedItems('mount', byTarget(was.mounts), byTarget(now.mounts)),
  container: (was, now) => changedItems('container setting', { ...was.container }, { ...now.container }),
  command: 'its command changes',
  files: 'its uploaded code changes',
  health: 'its health check changes',
  networks: 'its networks change',
  ports: 'its ports change',
  limit: 'its limits change',
  reserve: 'its reservations change',
  stopGraceMs: 'its grace period changes',
  stopSignal: 'its stop signal changes',
  usesImageStopSignal: 'its stop signal changes',
  workingDir: 'its working directory changes',
}

/** Empty if the running tasks stay. */
export function restartCausesOf(before: ServiceSpec, after: ServiceSpec): readonly string[] {
  const [was, now] = [resolveServiceSpec(before).resolved, resolveServiceSpec(after).resolved]
  if (haveSameProgram(was, now)) return []
  const causes = (Object.keys(resolvedTaskFields) as (keyof ResolvedTask)[]).flatMap((field) => {
    const row = resolvedTaskFields[field]
    if (row.change !== 'replace' || comparisonOf(row, ['replace'])(was.task[field], now.task[field])) return []
    const describe = describers[field] ?? `its setting ${field} changes`
    return typeof describe === 'string' ? describe : describe(was.task, now.task)
  })
  return causes.length === 0 ? ['its settings change'] : [...new Set(causes)]
}

function imageCause(was: ResolvedTask, now: ResolvedTask): readonly string[] {
  const [before, after] = [was, now].map(({ image = 'none' }) => image.replace(/@.*/, ''))
  if (before !== after) return [`its image changes from ${before} to ${after}`]
  return imageText(was) === imageText(now) ? [] : [`it gets another image under the name ${after}`]
}

function changedItems(noun: string, was: Readonly<Record<string, unknown>>, now: typeof was): readonly string[] {
  const names = Object.keys({ ...was, ...now }).filter((name) => !isDeepStrictEqual(was[name], now[name]))
  if (names.length === 0) return []
  return [names.length === 1 ? `the ${noun} ${names[0]} changes` : `the ${noun}s ${names.join(', ')} change`]
}

function byTarget(items: readonly { readonly target: string }[] = []) {
  return Object.fromEntries(items.map((item) => [item.target, item]))
}

/** A payload's own name changes with its content, so its file names it. */
function byFile(items: readonly { readonly target: string }[]) {
  return byTarget(items.map((item) => ({ ...item, target: item.target.replace(/^\/run\/secrets\//, '') })))
}
