import { readFileSync, writeFileSync } from 'node:fs'

/** The `OOMScoreAdjust` of skein's systemd units. Docker's engine has the same. */
export const peerOomScore = -500

let isPeerProtected: boolean | undefined

/** A child inherits the peer's protection from the OOM killer. Without this, a leaking process task would outlive the database. */
export function resetOomScore(pid: number | undefined): void {
  try {
    isPeerProtected ??= process.platform === 'linux' && Number(readFileSync('/proc/self/oom_score_adj', 'utf8')) === peerOomScore
    if (isPeerProtected) writeFileSync(`/proc/${pid}/oom_score_adj`, '0')
  } catch {
    // The child has exited, or has not started.
  }
}
