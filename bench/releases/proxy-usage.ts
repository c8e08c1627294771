import { readFileSync } from 'node:fs'

/** Linux reports CPU time in hundredths of a second. */
const tickMs = 10

/** The resident memory of a peer's proxy, and the CPU time that it has used. */
export function proxyUsage(peerPid: number): { readonly megabytes: number; readonly cpuMs: number } {
  const read = (path: string): string => readFileSync(`/proc/${path}`, 'utf8')
  const children = read(`${peerPid}/task/${peerPid}/children`).trim().split(' ')
  const proxy = children.find((pid) => read(`${pid}/cmdline`).includes('skein-proxy'))
  const [userTicks, systemTicks] = read(`${proxy}/stat`)
    .replace(/^.*\) /, '')
    .split(' ')
    .slice(11)
  return {
    megabytes: (Number(/^VmRSS:\s*(\d+)/m.exec(read(`${proxy}/status`))?.[1]) * 1024) / 1e6,
    cpuMs: tickMs * (Number(userTicks) + Number(systemTicks)),
  }
}
