/** `peer.endpoints` as the app sees it. The peer routes requests by the same records, so the app gets copies. */
import { copyEach, copyInput } from '../../base/copy.js'
import { refOf, withServiceRef } from '../../model/service-ref.js'
import type { Endpoints } from '../../protocol/contract/networks.js'

export function publicEndpoints(own: Endpoints): Endpoints {
  return {
    list: (filter = {}) => copyInput(own.list(withServiceRef(filter))),
    watch: (filter = {}) => copyEach(own.watch(withServiceRef(filter)), copyInput),
    pick: (service) => copyInput(own.pick(refOf(service))),
    address: (service, port) => own.address(refOf(service), port).then(copyInput),
    agent: () => own.agent(),
    dispatcher: () => own.dispatcher(),
  }
}
