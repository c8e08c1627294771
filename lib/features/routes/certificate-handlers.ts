/** The RPC methods for the certificates of routes. */

import { X509Certificate } from 'node:crypto'
import { SkeinError } from '../../base/errors.js'
import type { ControlDeps } from '../../control/manager/api/deps.js'
import type { CallContext, Handlers } from '../../control/manager/api/handlers.js'
import { canSee } from '../../model/tenants/namespace.js'
import { plainHost } from '../../model/traffic/http-route.js'
import type { Certificate, certificateMethods } from '../../protocol/contract/routes.js'
import type { AcmeController } from './acme-controller.js'
import { certificateDeps, renewalMs } from './certificates.js'
import { evaluateRouteCertificates } from './route-certificates.js'

export function certificateHandlers(
  deps: ControlDeps,
  acmeController: () => AcmeController | undefined,
): Handlers<keyof typeof certificateMethods> {
  const list = (context: CallContext): readonly Certificate[] => {
    const controller = acmeController()
    return evaluateRouteCertificates(certificateDeps(deps), (host) => controller?.failureOf(host))
      .filter((each) => canSee(context, each))
      .map(({ changesAtMs: _, pem, ...each }) => ({
        ...each,
        ...(each.notAfter && pem !== undefined && detailsOf(pem, each.source)),
        ...(each.source === 'acme' && controller?.isRenewing(each.host) && { renewing: true }),
      }))
      .sort((a, b) => a.host.localeCompare(b.host))
  }
  return {
    'certificates.list': async (_params, context) => ({
      items: list(context),
      version: deps.store.view().version,
      stale: false,
    }),
    'certificates.renew': async ({ host: input }, context) => {
      const host = plainHost(input)
      const all = list(context).filter((each) => each.host === host)
      const found = all.find(({ source }) => source === 'acme')
      if (all.length === 0) {
        const message = `no route has a certificate for ${host}; see skein certificate ls`
        throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'certificate', ref: host })
      }
      const rejection = (reason: string) =>
        new SkeinError('ERR_SKEIN_PRECONDITION', `the certificate for ${host} cannot be ordered: ${reason}`, {
          what: 'certificate',
          reason: 'certificate-failed',
        })
      if (found === undefined) throw rejection('it comes from a secret; name a new secret in the route')
      const controller = acmeController()
      const blocker = controller === undefined ? 'the leader has just changed; try again' : controller.renew(host)
      if (blocker !== undefined) throw rejection(blocker)
      return { ...found, renewing: true }
    },
  }
}

function detailsOf(pem: string, source: Certificate['source']): Pick<Certificate, 'issuer' | 'serial' | 'renewsAt'> {
  const { issuer = '', serialNumber: serial } = new X509Certificate(pem)
  const name = /^CN=(.*)$/m.exec(issuer)?.[1] ?? issuer.replaceAll('\n', ', ')
  return { issuer: name.slice(0, 200), serial, ...(source === 'acme' && { renewsAt: new Date(renewalMs(pem)) }) }
}
