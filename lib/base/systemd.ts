/** Asks systemd about this host. Except for root, `systemctl` needs D-Bus, so a unit must stop before `dbus.service` does. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'

/** systemd's DefaultTimeoutStopSec. */
const defaultStopTimeoutMs = 90_000
const unitsMs: Readonly<Record<string, number>> = { ms: 1, s: 1_000, min: 60_000, h: 3_600_000, d: 86_400_000 }

/** True during a reboot, a halt or a power-off. False without systemd, or if it does not respond. */
export async function isHostStopping(): Promise<boolean> {
  return (await systemctl(['is-system-running'])) === 'stopping'
}

/** The time between SIGTERM and SIGKILL for the service that this process runs in. */
export async function ownStopTimeoutMs(): Promise<number> {
  const groups = await readFile('/proc/self/cgroup', 'utf8').catch(() => '') // the default then applies
  const unit = /\/([^/\n]+\.service)(?:\/|$)/m.exec(groups)?.[1]
  return readStopTimeoutMs(unit === undefined ? '' : await systemctl(['show', '--value', '-p', 'TimeoutStopUSec', '--', unit]))
}

/** Reads a time span such as `1min 30s`. Anything else, including `infinity`, gives the default. @see systemd.time(7) */
export function readStopTimeoutMs(span: string): number {
  const parts = span.split(' ').map((part) => Number.parseFloat(part) * (unitsMs[part.replace(/^[\d.]+/, '')] ?? Number.NaN))
  return parts.reduce((sum, ms) => sum + ms) || defaultStopTimeoutMs
}

/** Ignores the exit code, because `is-system-running` fails in every state except `running`. */
function systemctl(args: readonly string[]): Promise<string> {
  if (!existsSync('/run/systemd/system')) return Promise.resolve('')
  return new Promise((resolve) => execFile('systemctl', args, { timeout: 5_000 }, (_error, output) => resolve(output.trim())))
}
