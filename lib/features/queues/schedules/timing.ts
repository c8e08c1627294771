/** Validates a schedule's cron expression, for the app and for the leader. Pure. */
import type { SkeinError } from '../../../base/errors.js'
import { cronFault, timezoneFault } from '../../../model/apps/cron.js'
import { checkText, invalid } from '../../coordination/duty-options.js'

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkCron(label: string, { cron, timezone }: { readonly cron: unknown; readonly timezone: unknown }): void {
  checkText(label, 'cron', cron, cronFault)
  checkText(label, 'timezone', timezone, timezoneFault)
}

export function neverFires(label: string, cron: string): SkeinError {
  return invalid(label, 'cron', `"${cron}" never fires again; check its day, month and year`)
}
