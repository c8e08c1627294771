/** PostgreSQL by its service's name, beside its container's address. The measurement runs in a lab, in a process of its own. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { postgresVersion } from '../../test/simulation/drill/images/postgres.js'
import { labBlocker } from '../../test/support/lab.js'
import { median, type Row, skipped, timesRival } from '../report.js'
import type { Settings } from './cluster.js'

const metric = "pgbench -S by name on one host, transactions per second, beside the container's address"
const bar = 0.85

export async function pgbench({ runs }: Settings): Promise<readonly Row[]> {
  const blocker = labBlocker() ?? (postgresVersion() === undefined ? 'not installed: postgresql' : undefined)
  if (blocker !== undefined) return [skipped(metric, `≥ ${bar}× rival`, blocker)]
  const program = fileURLToPath(new URL('./pgbench-host.js', import.meta.url))
  const { byName, byAddress } = JSON.parse((await promisify(execFile)(process.execPath, [program, String(runs)])).stdout)
  return [timesRival(metric, Math.round(median(byName)), Math.round(median(byAddress)), bar, 'more')]
}
