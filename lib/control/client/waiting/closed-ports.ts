/**
 * Warns of a process that does not listen on the target of a published port. As in Docker, `-p 3000` names the target, so a server
 * that expects `$PORT` gets none. The deploy has succeeded all the same, because a server may begin to listen later.
 */
import { isContainer } from '../../../model/nodes/driver-abilities.js'
import { parsePorts } from '../../../model/traffic/short-ports.js'
import type { Call } from '../../../protocol/contract/call.js'
import { signalOf } from '../../../protocol/contract/call-options.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { ClientCalls } from '../calls.js'

/** A range can publish hundreds of ports, and each test involves every node. */
const testedPortsMax = 4
const testMs = 2_000

/** Never rejects. A port that cannot be tested gets no warning. */
export async function closedPortWarnings(
  { call }: Pick<ClientCalls, 'call'>,
  services: readonly Service[],
  o: Call,
): Promise<readonly string[]> {
  const options = { ...signalOf(o), deadlineMs: Math.min(testMs, o.deadlineMs ?? testMs) }
  const tests = services.flatMap(fixedPortsOf).map(async ({ service, target, published }) => {
    const path = await call('routes.why', { url: `http://127.0.0.1:${published}`, addresses: [] }, options).catch(() => undefined)
    const isClosed = path?.steps.some(({ step, state, unknown }) => step === 'port' && state === 'broken' && !unknown)
    return isClosed ? [warningOf(service, target, published)] : []
  })
  return (await Promise.all(tests)).flat()
}

function fixedPortsOf(service: Service) {
  const { spec, ports = [], job } = service
  if (isContainer(spec.task) || job !== undefined || spec.update?.skipPortCheck) return []
  return ports
    .flatMap(({ target, published, protocol }) =>
      target && published && protocol === 'tcp' ? { service, target, published } : [],
    )
    .slice(0, testedPortsMax)
}

function warningOf({ name, namespace, spec }: Service, target: number, published: number): string {
  const declared = (spec.ports ?? []).flatMap((port) => (typeof port === 'object' ? port : parsePorts(port)))
  const isChosen = declared.some((port) => port.published === published)
  // With `-p 3000`, skein chose the published port. The user meant 3000, so the advice publishes that port.
  const wanted = isChosen ? published : target
  const flags = `--publish-rm ${target} --publish-add published=${wanted}${namespace ? ` --namespace ${namespace}` : ''}`
  const update = `run \`skein service update ${name} ${flags}\`, or write { published: ${wanted} } under ports`
  return `${name}: nothing accepts connections on its target port ${target} yet, so port ${published} does not respond; unless it is still starting, make the process listen there, on 127.0.0.1 or on all addresses; or, if it listens on $PORT, leave out the target: ${update}`
}
