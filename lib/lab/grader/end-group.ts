/**
 * Kills the child process that grades one stage of a student's Raft, along with any processes that the student's code started. On
 * Windows, which has no process groups, it kills only that process.
 */
export function killProcessGroup(pid: number): void {
  try {
    process.kill(process.platform === 'win32' ? pid : -pid, 'SIGKILL')
  } catch {
    // The group has already ended.
  }
}
