import type { ControllerLoop } from '../../control/manager/controllers/controller.js'
import { managerFeature } from '../../control/manager/feature.js'
import { type FeatureDeps, termSlot } from '../../control/manager/feature-list.js'
import { readUsers } from '../../model/traffic/htpasswd.js'
import type { Route } from '../../model/traffic/http-route.js'
import { invalidSpecError } from '../../model/validate.js'
import { AcmeController, type AcmeDeps } from './acme-controller.js'
import { CanaryWatch } from './canary-watch.js'
import { certificateHandlers } from './certificate-handlers.js'
import { certificateWatch } from './certificate-watch.js'
import type { CertificateDeps } from './certificates.js'
import { certificateDeps, rejectBadCertificates } from './certificates.js'
import { routeHandlers } from './handlers.js'
import { certificateRestarts, rejectForeignCertificates } from './mounted-certificates.js'
import { routeProblems } from './problems.js'
import { evaluateRouteCertificates } from './route-certificates.js'

/**
 * The manager side of HTTP routes: TLS certificates and ACME, validation of basic auth secrets, and the request counts of
 * canaries.
 */
export function routesManager(deps: FeatureDeps & Pick<AcmeDeps, 'acme'>) {
  // Each slot holds a controller of the current term of leadership. `peek` returns undefined unless this manager leads.
  const canaries = termSlot<CanaryWatch>(deps)
  const watch = termSlot<ControllerLoop>(deps)
  const acme = termSlot<AcmeController>(deps)
  const failureOf = (host: string) => acme.peek()?.failureOf(host)
  const evaluateCertificates = () => evaluateRouteCertificates({ ...certificateDeps(deps), open: deps.readSecret }, failureOf)
  const secrets = { seal: deps.sealSecret, open: deps.readSecret }
  return managerFeature({
    handlers: { ...routeHandlers(deps, failureOf), ...certificateHandlers(deps, acme.peek) },
    controllers: [
      ({ replan }) => canaries.hold(new CanaryWatch({ ...deps, replan })).loop,
      () => watch.hold(certificateWatch(deps, evaluateCertificates)),
      () => certificateRestarts(deps, deps.readSecret),
      () => acme.hold(new AcmeController({ ...deps, ...secrets, failed: () => watch.peek()?.wake() })).loop,
    ],
    problems: routeProblems,
    offers: {
      evaluateCertificates,
      routeCertificates: () => evaluateCertificates().map(({ changesAtMs: _, pem: _pem, ...certificate }) => certificate),
      trafficOf: (service: string) => canaries.peek()?.trafficOf(service),
    },
    checkSpec({ service, spec, context }) {
      rejectForeignCertificates(deps.store.view(), spec, context.namespace)
      if (spec.routes === undefined) return
      rejectBadCertificates(certificateDeps(deps), service, spec, context.namespace)
      rejectBadUsers(certificateDeps(deps), spec.routes, context.namespace)
    },
  })
}

/**
 * Validates the user lists for basic auth. A missing secret is skipped here, because it is rejected when the spec is stored.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC
 */
function rejectBadUsers({ view, open }: CertificateDeps, routes: readonly Route[], namespace: string): void {
  const checked = new Set<string>()
  for (const [index, { basicAuth }] of routes.entries()) {
    const secret = basicAuth && view.secretByName(basicAuth.secret, namespace)
    if (secret === undefined || checked.has(secret.id)) continue
    checked.add(secret.id)
    const { fault } = readUsers(new TextDecoder().decode(open(secret.id)))
    if (fault !== undefined)
      throw invalidSpecError(`routes[${index}].basicAuth.secret`, `in secret ${secret.name}, ${fault}`, secret.name)
  }
}
