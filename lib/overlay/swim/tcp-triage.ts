import { connect } from 'node:net'
import type { Clock } from '../../base/clock.js'
import { parseHostPort } from '../../base/host-port.js'
import { evidenceOf, foreignZone, nextAddressAfterMs, stallTolerantTimeout } from '../transport/index.js'
import type { FailureEvidence } from './member.js'

/**
 * A test connection, by which the failure detector tells a dead process (`refused`) from a paused one (`accepting`) or an
 * unreachable host (`silent`). `local` means that the attempt failed on our side. Never rejects.
 */
export type TcpTriage = (address: string, timeoutMs: number) => Promise<FailureEvidence | 'local'>

/** Opens and closes a TCP connection. Reports `accepting` or `refused` as the host responds, and `silent` on a timeout. */
export function tcpTriage(clock: Clock): TcpTriage {
  return (address, timeoutMs) =>
    new Promise((resolve) => {
      const target = parseHostPort(address)
      if (target === undefined || foreignZone(target.host) !== undefined) {
        resolve('local')
        return
      }
      const socket = connect({ host: target.host, port: target.port, autoSelectFamilyAttemptTimeout: nextAddressAfterMs })
      const finish = (saw: FailureEvidence | 'local'): void => {
        cancel()
        socket.destroy()
        resolve(saw)
      }
      const cancel = stallTolerantTimeout(clock, timeoutMs, () => finish('silent'))
      socket.on('connect', () => finish('accepting'))
      socket.on('error', (error) => finish(asTriage(evidenceOf(error))))
    })
}

function asTriage(evidence: ReturnType<typeof evidenceOf>): FailureEvidence | 'local' {
  if (evidence === 'refused' || evidence === 'silent' || evidence === 'local') return evidence
  // A reset shows only that the host accepted the connection first.
  return evidence === 'reset' ? 'accepting' : 'local'
}
