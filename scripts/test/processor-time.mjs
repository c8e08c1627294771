// Measures the use of the processors.
import { readdirSync, readFileSync } from 'node:fs'
import { cpus } from 'node:os'

const TICKS_PER_SECOND = 100

/** The time that this process has used. On Linux that includes its descendants, living or ended, and in a lab all its programs. */
export function processorSeconds() {
  if (process.platform !== 'linux') {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1e6
  }
  const all = readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) ? readProcess(Number(name)) : []))
  const ticksOf = ({ pid, ticks }) => all.reduce((sum, each) => (each.parent === pid ? sum + ticksOf(each) : sum), ticks)
  const top = process.env.SKEIN_LAB === undefined ? process.pid : 1
  return ticksOf(all.find(({ pid }) => pid === top)) / TICKS_PER_SECOND
}

/** Returns a function that tells how many processors were idle, on average, since its last call. */
export function idleMeter() {
  const read = () => ({ atMs: performance.now(), idleMs: cpus().reduce((sum, { times }) => sum + times.idle, 0) })
  let last = read()
  return () => {
    const before = last
    last = read()
    return (last.idleMs - before.idleMs) / (last.atMs - before.atMs)
  }
}

/** Reads ppid, utime, stime, cutime and cstime; see proc_pid_stat(5). */
function readProcess(pid) {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'latin1')
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
    return [{ pid, parent: Number(fields[1]), ticks: fields.slice(11, 15).reduce((sum, each) => sum + Number(each), 0) }]
  } catch {
    return [] // it ended meanwhile
  }
}
