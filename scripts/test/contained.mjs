// Runs a command so that nothing of it stays behind: no process, and no temporary file.
import { spawn } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

/** Helpers in sessions of their own clean up after the process that they watch; they get this long before they are killed, too. */
const CLEANING_MS = 2_000
const ASK_AGAIN_MS = 50

/** The commands that are running. */
const all = new Set()

/**
 * A process group of its own, with a temporary directory of its own. `ended` resolves to `{ end, left }` when nothing of it is left: `end` is the
 * exit code or signal, `left` names the processes that had to be killed.
 */
export function startContained(command, args, { env = process.env, stdio = ['ignore', 'pipe', 'pipe'] } = {}) {
  const scratch = mkdtempSync(join(tmpdir(), 'skein-test-'))
  const child = spawn(command, args, { env: { ...env, TMPDIR: scratch }, stdio, detached: true })
  const contained = { child, killGroup: () => killGroup(child.pid) }
  contained.ended = end(child, scratch).finally(() => all.delete(contained))
  all.add(contained)
  return contained
}

/** Ends everything that was started here. Resolves when nothing of it is left. */
export async function endAllContained() {
  const ends = [...all].map(({ killGroup, ended }) => {
    killGroup()
    return ended
  })
  await Promise.all(ends)
}

async function end(child, scratch) {
  const closed = new Promise((resolve) => child.once('close', resolve))
  const ended = await new Promise((resolve) => {
    child.once('exit', (code, signal) => resolve(code ?? signal)).once('error', ({ message }) => resolve(message))
  })
  killGroup(child.pid)
  const left = await endMarked(scratch)
  // Only now: `close` waits for every process that holds an end of the output.
  if (child.pid !== undefined) await closed
  rmSync(scratch, { recursive: true, force: true, maxRetries: 5 })
  return { end: ended, left }
}

function killGroup(leader) {
  if (leader !== undefined) kill(-leader)
}

function kill(pid) {
  try {
    process.kill(pid, 'SIGKILL')
  } catch {
    // It has ended meanwhile.
  }
}

/** Processes that left the group carry the directory's name in their environment. Only Linux shows it. */
async function endMarked(scratch) {
  const startedMs = performance.now()
  const killed = new Map()
  for (;;) {
    const found = markedWith(`TMPDIR=${scratch}`)
    if (found.length === 0) return [...killed.values()]
    if (performance.now() - startedMs > CLEANING_MS) {
      for (const { pid, commandLine } of found) {
        killed.set(pid, commandLine)
        kill(pid)
      }
    }
    await sleep(ASK_AGAIN_MS)
  }
}

function markedWith(mark) {
  if (process.platform !== 'linux') return []
  return readdirSync('/proc').flatMap((name) => {
    if (!/^\d+$/.test(name)) return []
    try {
      if (!readFileSync(`/proc/${name}/environ`, 'latin1').split('\0').includes(mark)) return []
      const commandLine = readFileSync(`/proc/${name}/cmdline`, 'utf8').replaceAll('\0', ' ').trim()
      return [{ pid: Number(name), commandLine: commandLine.slice(0, 200) }]
    } catch {
      return [] // it ended meanwhile, or is another user's
    }
  })
}
