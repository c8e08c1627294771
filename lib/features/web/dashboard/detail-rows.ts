/**
 * Formats service versions, specs, job runs, stack releases, drain plans and volumes for the dashboard's detail pages. A `tone`
 * is a status colour.
 */

import { formatMemory } from '../../../base/text/size-text.js'
import { linesOfFates } from '../../../model/data/fate-lines.js'
import { truncateEventText } from '../../../model/event.js'
import { changedFields } from '../../../model/spec/changed-fields.js'
import { plainText } from '../../../model/tasks/log-text.js'
import type { DrainedService, FieldChange } from '../../../model/tasks/service-plan.js'
import { hiddenValue, isPrivateLabel, redactValues } from '../../../model/tenants/hidden.js'
import { qualifiedName } from '../../../model/tenants/namespace.js'
import type { HttpPorts, Route } from '../../../model/traffic/http-route.js'
import type { Volume } from '../../../protocol/contract/data/volumes.js'
import type { StackRelease } from '../../../protocol/contract/releases.js'
import type { ServiceVersion } from '../../../protocol/contract/rollouts.js'
import type { PastRun } from '../../../protocol/contract/service-state.js'
import type { PlanLine, ReleaseRow, RunRow, StatusTone, VersionRow, VolumeRow } from './protocol.js'
import { compareTones } from './summary.js'

const tones: Readonly<Record<string, StatusTone>> = {
  good: 'ok',
  succeeded: 'ok',
  failed: 'bad',
  'timed-out': 'bad',
  running: 'busy',
}

/** A host has HTTPS if any of its routes has a certificate. */
export function routeUrls(routes: readonly Route[], ports: HttpPorts = { http: 80, https: 443 }): string[] {
  const urls = routes.map(({ host = '*', path = '/' }) => {
    const scheme = routes.some((other) => other.tls !== undefined && (other.host ?? '*') === host) ? 'https' : 'http'
    const port = ports[scheme]
    return `${scheme}://${host}${port === 0 || port === (scheme === 'https' ? 443 : 80) ? '' : `:${port}`}${path}`
  })
  return [...new Set(urls)]
}

export function versionRow(version: ServiceVersion): VersionRow {
  const { specVersion, verdict: state = 'current', changes, changesOnRollback, warningsOnRollback = [] } = version
  return {
    version: specVersion,
    state,
    tone: state === 'current' ? 'busy' : (tones[state] ?? 'off'),
    replacedAtMs: version.replacedAt?.getTime(),
    changes: changes?.map(changeText),
    isRestorable: changesOnRollback?.length !== 0 || warningsOnRollback.length > 0,
  }
}

export function changeText({ path, type, from, to }: FieldChange): string {
  const isPrivate = /^task\.payload\b/.test(path) || isPrivateLabel(path.replace(/^.*?labels\./, ''))
  const values = [from, to]
    .filter((value) => value !== undefined)
    .map((value) => truncateEventText(JSON.stringify(isPrivate ? hiddenValue : redactValues(value))))
  const short = values.map((value) => value.replace(/(@sha256:\w{12})\w+/, '$1'))
  return `${{ added: '+', removed: '−', changed: '~' }[type]} ${path} ${short.join(' → ')}`.trimEnd()
}

/** Each field that differs, with its values unless the page of the spec hides them. */
export function specChanges(from: object, to: object): string[] {
  const visible = new Map(changedFields(redactValues(from), redactValues(to)).map((change) => [change.path, change]))
  return changedFields(from, to).map(({ path, type }) => changeText(visible.get(path) ?? { path, type }))
}

/**
 * Flattens a spec into paths and values, so that new fields appear automatically. Values that the viewer role may not see are
 * hidden from every session.
 */
export function specRows(spec: object): [path: string, value: string][] {
  const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null
  const rowsOf = (value: unknown, path: string): [string, string][] => {
    if (value === undefined) return []
    if (value instanceof Uint8Array) return [[path, `${value.length} bytes`]]
    if (Array.isArray(value) && value.some(isObject)) return value.flatMap((item, at) => rowsOf(item, `${path}[${at}]`))
    const fields = isObject(value) && !Array.isArray(value) ? Object.entries(value) : []
    const rows = fields.flatMap(([name, inner]) => rowsOf(inner, path === '' ? name : `${path}.${name}`))
    return rows.length > 0 ? rows : [[path, typeof value === 'string' && value !== '' ? value : JSON.stringify(value)]]
  }
  return rowsOf(redactValues(spec), '')
}

export function runRow({ state, startedAt, endedAt, why = '' }: PastRun): RunRow {
  return { state, tone: tones[state] ?? 'off', atMs: startedAt.getTime(), endedAtMs: endedAt?.getTime(), why: plainText(why) }
}

export function releaseRow(release: StackRelease): ReleaseRow {
  const { number, at, by, outcome, reason, message, rollbackTo, changes, warnings = [] } = release
  const note = [
    message,
    by && `by ${by}`,
    rollbackTo && `restores release ${rollbackTo}`,
    reason,
    ...warnings.map(({ why }) => `warning: ${why}`),
  ]
    .filter(Boolean)
    .join(' · ')
  const texts = changes.map(({ action, kind, name }) => `${{ create: '+', remove: '−', update: '~' }[action]} ${kind} ${name}`)
  return { number, atMs: at.getTime(), state: outcome, tone: tones[outcome] ?? 'off', note, changes: texts }
}

/** One line for each service, the worst first. */
export function drainLines(plans: readonly DrainedService[]): PlanLine[] {
  const lines = plans.map(({ name, steps, isCut, leastRunning, unplaced, data = [], refusal }): PlanLine => {
    const tasks = (count: number): string => `${isCut ? 'over ' : ''}${count} ${count === 1 ? 'task' : 'tasks'}`
    const moves = steps.filter(({ to }) => to !== undefined)
    const targets = truncateEventText([...new Set(moves.map(({ to }) => to))].join(', '))
    const isDown = moves.length > 0 && leastRunning === 0
    const parts = [
      moves.length > 0 && `moves ${tasks(moves.length)} to ${targets}`,
      steps.length > moves.length && `stops ${tasks(steps.length - moves.length)}`,
      isDown && 'for a moment no task runs',
      unplaced && `${unplaced.count} cannot be placed: ${unplaced.why}`,
      ...linesOfFates(data),
      refusal && `needs skein node drain with ${refusal.isMovable ? '--move-volumes or ' : ''}--force`,
    ]
    return {
      tone: unplaced || refusal ? 'bad' : isDown || data.length > 0 ? 'warn' : 'ok',
      text: `${name}: ${parts.filter(Boolean).join('; ')}`,
    }
  })
  return lines.sort((a, b) => compareTones(a.tone, b.tone))
}

export function volumeRow(volume: Volume): VolumeRow {
  const { name, nodeName = 'unbound', services, sizeBytes, copiedAt, isCopyOverdue = false } = volume
  return {
    name: qualifiedName(volume, name),
    nodeName,
    services: services.map((service) => (service.includes('/') ? service : qualifiedName(volume, service))),
    size: sizeBytes === undefined ? 'unknown' : formatMemory(sizeBytes),
    copiedAtMs: copiedAt?.getTime(),
    backedUpAtMs: volume.backedUpAt?.getTime(),
    isCopyOverdue,
  }
}
