/**
 * Finds and signals processes inside a lab, the tests' sandbox. It has its own PID namespace, so /proc shows no outside process.
 */
import { readdirSync, readFileSync } from 'node:fs'

export function processesOfUser(user: number, isWanted: (pid: number) => boolean = () => true): readonly number[] {
  return findProcesses((status, pid) => status.includes(`\nUid:\t${user}\t`) && isWanted(pid))
}

export function signalChildren(parent: { readonly pid?: number | undefined }, name: NodeJS.Signals): void {
  signal(
    findProcesses((status) => status.includes(`\nPPid:\t${parent.pid}\n`)),
    name,
  )
}

export function signal(pids: readonly number[], name: NodeJS.Signals): void {
  for (const pid of pids) unlessEnded(() => process.kill(pid, name))
}

function findProcesses(matches: (status: string, pid: number) => boolean): readonly number[] {
  const pids = readdirSync('/proc').map(Number).filter(Number.isInteger)
  return pids.filter((pid) => unlessEnded(() => matches(readFileSync(`/proc/${pid}/status`, 'utf8'), pid)))
}

function unlessEnded(action: () => boolean): boolean {
  try {
    return action()
  } catch {
    // The process has ended meanwhile.
    return false
  }
}
