/** Selects the rows and fields that go into a backup, by the rule that each kind of row declares. Pure. */

import { awaitsCompletion, isScheduled } from '../../model/spec/migration.js'
import type { Service } from '../../model/spec/service.js'
import { overdueOf } from '../../model/tasks/job-run.js'
import type { BackupRuleContext } from '../../protocol/store/backup-rule.js'
import { rowKinds, type StoreRow } from '../../protocol/store/rows.js'

/**
 * @param rows In snapshot order: a service comes before its dependent rows.
 * @param unseal Decrypts a secret. The backup is encrypted with its own key.
 */
export function* rowsToBackUp(rows: Iterable<StoreRow>, unseal: BackupRuleContext['unseal']): Generator<StoreRow> {
  const saving = { unseal, needed: new Set<string>() }
  for (const row of withDependenciesReset(rows)) {
    const { backup } = rowKinds[row.kind]
    const record = backup === 'dropped' || row.record === undefined ? undefined : backup.save(row.record, saving, row.key)
    if (record !== undefined) yield { ...row, record } as StoreRow
  }
}

/** Holds back the rows of the services, which are consecutive, until all of them are known. */
function* withDependenciesReset(rows: Iterable<StoreRow>): Generator<StoreRow> {
  const services: Service[] = []
  for (const row of rows) {
    if (row.kind === 'service' && row.record !== undefined) services.push(row.record)
    else {
      if (services.length > 0) yield* serviceRows(services.splice(0))
      yield row
    }
  }
  yield* serviceRows(services)
}

/**
 * Migrations may run again after a restore, so services lose `hasPassed` and wait for them. A migration that was cancelled, timed
 * out or failed is not expected to succeed, and must not block the services that ran without it.
 */
function* serviceRows(services: readonly Service[]): Generator<StoreRow> {
  const abandoned = services.filter(isUnsuccessful)
  for (const service of services) {
    const { hasPassed: _, ...reset } = service
    const wouldBlock = abandoned.some(
      ({ namespace, spec }) => namespace === service.namespace && awaitsCompletion(service.spec, spec.name),
    )
    yield { kind: 'service', key: service.id, record: wouldBlock ? service : reset }
  }
}

function isUnsuccessful(service: Service): boolean {
  return !isScheduled(service.spec) && (overdueOf(service) !== undefined || service.runs?.at(-1)?.state === 'failed')
}
