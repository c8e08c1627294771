import { managerFeature } from '../../control/manager/feature.js'
import { type FeatureWorld, termSlot } from '../../control/manager/feature-list.js'
import type { KeeperLoop } from '../../control/manager/keepers/keeper.js'
import { AcmeKeeper, type AcmeWorld } from './acme-keeper.js'
import { CanaryWatch } from './canary-watch.js'
import { certificateHandlers } from './certificate-handlers.js'
import { certificateWatch } from './certificate-watch.js'
import { certificateWorld, refuseBadCertificates } from './certificates.js'
import { routeHandlers } from './handlers.js'
import { routeProblems } from './problems.js'
import { judgeRouteCertificates } from './route-certificates.js'
import { refuseBadUsers } from './users.js'

/** HTTP routes: their certificates, their users, and the requests of canaries. */
export function routesManager(world: FeatureWorld & Pick<AcmeWorld, 'acme'>) {
  const canaries = termSlot<CanaryWatch>(world)
  const watch = termSlot<KeeperLoop>(world)
  const acme = termSlot<AcmeKeeper>(world)
  const failureOf = (host: string) => acme.peek()?.failureOf(host)
  const judgeCertificates = () => judgeRouteCertificates({ ...certificateWorld(world), open: world.readSecret }, failureOf)
  const secrets = { seal: world.sealSecret, open: world.readSecret }
  return managerFeature({
    handlers: { ...routeHandlers(world, failureOf), ...certificateHandlers(world, acme.peek) },
    keepers: [
      ({ replan }) => canaries.hold(new CanaryWatch({ ...world, replan })).loop,
      () => watch.hold(certificateWatch(world, judgeCertificates)),
      () => acme.hold(new AcmeKeeper({ ...world, ...secrets, failed: () => watch.peek()?.wake() })).loop,
    ],
    problems: routeProblems,
    offers: {
      judgeCertificates,
      routeCertificates: () => judgeCertificates().map(({ changesAtMs: _, pem: _pem, ...certificate }) => certificate),
      trafficOf: (service: string) => canaries.peek()?.trafficOf(service),
    },
    checkSpec({ service, spec, context }) {
      if (spec.routes === undefined) return
      refuseBadCertificates(certificateWorld(world), service, spec, context.namespace)
      refuseBadUsers(certificateWorld(world), spec.routes, context.namespace)
    },
  })
}
