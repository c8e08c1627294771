import { ageText } from '../../../model/data/transfer.js'
import type { BackupStatus } from '../../../protocol/contract/data/off-site.js'

/** Formats the backup row of `skein status`. There is no row if the cluster has neither a schedule nor a successful backup. */
export function backupLines({ schedule, lastGood }: BackupStatus, nowMs: number): readonly string[] {
  if (schedule === undefined && lastGood === undefined) return []
  const last = lastGood ? `the last good backup is ${ageText(nowMs - lastGood.startedAt.getTime())} old` : 'no good backup yet'
  const { state, nextAt } = schedule ?? {}
  const next = nextAt && `the next begins in ${ageText(nextAt.getTime() - nowMs)}`
  const [sign, status] = {
    waiting: [lastGood ? '✔' : '○', next],
    running: [lastGood ? '✔' : '○', 'a backup is in progress'],
    overdue: ['✖', 'a backup is overdue'],
    failed: ['✖', `the last backup has failed${next ? `, and ${next}` : ''}`],
    paused: ['○', 'the schedule is paused until skein backups resume'],
    none: ['○', 'none is scheduled'],
  }[state ?? 'none']
  return [`backup   ${sign} ${last}; ${status ?? 'no further backup is scheduled'}`]
}
