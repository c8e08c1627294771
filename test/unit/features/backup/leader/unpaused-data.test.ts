/**
 * Tests the warning for a backup command whose pipeline ran without `pipefail`, and so could hide a failed dump. The engine and
 * the task are stubs. The check for `pipefail` exits with 3 if the shell lacks it.
 */
import t from 'tap'
import { systemClock } from '../../../../../lib/base/system.js'
import { type BackupModeChoice, backupModesOf } from '../../../../../lib/control/orchestrator/volumes/backup-modes.js'
import { findCarelessScripts } from '../../../../../lib/features/backup/leader/mount-problems.js'
import { UnpausedData } from '../../../../../lib/features/backup/leader/unpaused-data.js'
import type { Op } from '../../../../../lib/protocol/store/command.js'
import { clusterOfThree, mounting } from '../../../scheduler/data-cluster.js'

/**
 * Backs up the volume of a service `db` with this script, in a simulated cluster, and returns the warnings.
 * @param checkCode The exit code of the check for pipefail.
 */
async function omissionsOf(script: string, checkCode: number, { cluster } = clusterOfThree()) {
  const backupModes = [{ target: '/0', mode: 'command', command: ['/bin/sh', '-c', script], file: 'dump' } as const]
  if (!cluster.tables.serviceByName('db')) cluster.service('db', { ...mounting(1, ['rows']), backupModes })
  cluster.settle()
  const { signal } = new AbortController()
  const responses = {
    inspectData: [{ state: 'unknown', writers: [] }],
    lookAtData: [{ top: { mode: 0o755, uid: 0, gid: 0 } }],
  }
  const deps = {
    clock: systemClock,
    store: { view: () => cluster.tables, submit: async ([op]: readonly Op[]) => cluster.apply(op as Op) },
    engines: {
      call: async (_node: string, call: keyof typeof responses) => responses[call],
      within: (_ms: number, action: (overdue: AbortSignal) => unknown) => action(signal),
    },
    async *callTask(_node: string, _task: string, { backupKey }: { readonly backupKey?: string }) {
      // Only the backup command has a `backupKey`. The other call is the check for pipefail.
      if (backupKey !== undefined) yield { type: 'output', stream: 'stdout', data: Buffer.from('rows') }
      yield { type: 'exit', code: backupKey === undefined ? checkCode : 0 }
    },
  }
  const choice = backupModesOf(cluster.tables)('rows').by as BackupModeChoice
  for await (const item of new UnpausedData(deps as never).read('rows', choice, signal))
    if (item.type === 'archived') return item.omissions
  return undefined
}

t.test('a backup warns of a pipeline that has run without pipefail', async (t) => {
  t.match(await omissionsOf('dump | gzip', 3), [/script of db runs without pipefail/])
  t.same(await omissionsOf('dump | gzip', 0), [])
  t.same(await omissionsOf('dump', 3), [])
})

t.test('with a backup schedule, such a pipeline is listed as a problem until a backup finds pipefail', async (t) => {
  const deps = clusterOfThree()
  const keep = { last: 1, daily: 0, weekly: 0 }
  const schedule = { sealed: Buffer.of(), target: 'here', cron: '@daily', timezone: 'UTC', keep, sinceMs: 0, updatedAtMs: 0 }
  deps.cluster.apply({ op: 'backups.schedule', schedule })
  const problems = () => [...findCarelessScripts({ view: deps.cluster.tables } as never)]
  await omissionsOf('dump | gzip', 3, deps)
  t.match(problems(), [{ title: /db can hide a failure/, detail: /without pipefail/, remedy: /add bash/ }])
  await omissionsOf('dump | gzip', 0, deps)
  t.same(problems(), [])
})
