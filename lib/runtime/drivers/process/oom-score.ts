import { readFileSync, writeFileSync } from 'node:fs'

/** The `OOMScoreAdjust` of skein's systemd units. Docker's engine has the same. */
export const peerOomScore = -500

let isPeerProtected: boolean | undefined

/**
 * Removes the protection from the OOM killer that a child inherits from the peer. Otherwise the kernel would kill other programs,
 * such as a database, before a process task that leaks memory.
 */
export function resetOomScore(pid: number | undefined): void {
  try {
    isPeerProtected ??= process.platform === 'linux' && Number(readFileSync('/proc/self/oom_score_adj', 'utf8')) === peerOomScore
    if (isPeerProtected) writeFileSync(`/proc/${pid}/oom_score_adj`, '0')
  } catch {
    // The child has exited, or has not started.
  }
}
