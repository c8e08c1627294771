/** The client side of `cluster.certificates`: lists the TLS certificates of routes, and requests ACME renewals. */

import { SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { type ClientCalls, waitingCallOptions } from '../../control/client/calls.js'
import { signalOf } from '../../protocol/contract/call-options.js'
import type { Certificates } from '../../protocol/contract/routes.js'

const pollMs = 500

export function certificatesOver({ call, clock }: ClientCalls): Certificates {
  return {
    list: (o) => call('certificates.list', {}, o),
    async renew(host, o) {
      const untilMs = clock.now() + (o?.deadlineMs ?? Number.POSITIVE_INFINITY)
      const before = await call('certificates.renew', { host }, o, waitingCallOptions)
      if (o?.wait !== true) return before
      const failed = (reason: string) =>
        new SkeinError('ERR_SKEIN_PRECONDITION', reason, { what: 'certificate', reason: 'certificate-failed' })
      while (clock.now() < untilMs) {
        await pause(clock, pollMs, o.signal)
        const { items } = await call('certificates.list', {}, signalOf(o))
        const now = items.find((each) => each.host === before.host && each.source === 'acme')
        if (now === undefined) throw failed(`no route asks for a certificate for ${before.host} any more`)
        if (now.serial !== before.serial) return now
        if (now.renewing !== true)
          throw failed(now.problem ?? `the leader changed during the order for ${before.host}; renew the certificate again`)
      }
      const message = `the certificate for ${before.host} is still being ordered; see skein certificate ls`
      throw new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'certificates.renew', timeoutMs: o.deadlineMs ?? 0 })
    },
  }
}
