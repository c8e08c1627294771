/**
 * The managers' handler for `stacks.survey`, which a deploy uses to choose a node and its mounts. For each node it reports
 * whether it is the caller's machine, which of the requested networks, volumes and paths it has, and which of the stack's
 * services last ran there. A namespace learns only about the parts of a host that it may use.
 */

import type { ControlDeps } from '../../control/manager/api/deps.js'
import type { Handlers } from '../../control/manager/api/handlers.js'
import { lookUpMs } from '../../control/manager/engines/engines.js'
import { isPath } from '../../model/data/volume.js'
import type { Service } from '../../model/spec/service.js'
import { stackLabel } from '../../model/stacks/stack-label.js'
import { defaultNamespace, inNamespace, namespaceOf } from '../../model/tenants/namespace.js'
import { isAllowed, type SettingGroup } from '../../model/tenants/tenant.js'
import type { StackHostSurvey, surveyMethods } from '../../protocol/contract/stack-survey.js'
import { membersOf, stackNodeOf } from '../../protocol/store/resources/stack/queries.js'
import { mayHaveImageData } from '../../protocol/store/resources/volume/image-data.js'
import { lastRunOf, slotsInUse, volumeOwnerOf } from '../../protocol/store/resources/volume/queries.js'
import { slotVolumesOf } from '../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../protocol/store/view.js'

export function surveyHandlers({ store, engines }: ControlDeps): Handlers<keyof typeof surveyMethods> {
  return {
    'stacks.survey': async (request, { namespace }) => {
      const isDefault = namespace === defaultNamespace
      const may = (group: SettingGroup): boolean => isDefault || isAllowed(group, store.view().namespace(namespace)?.allow)
      const networks = may('foreign-networks') ? request.networks : []
      const sources = request.sources.filter((source) => (isPath(source) ? may('host-paths') : isDefault))
      const [hosts, inspections] = await Promise.all([
        engines.callAll(engines.nodes(), 'surveyHost', {}, lookUpMs),
        engines.callAll(sources.length === 0 ? [] : engines.nodes(), 'inspectData', { sources }, lookUpMs),
      ])
      const runs = lastRunsOf(store.view(), namespace, request.stack)
      const of = { stack: request.stack, ...inNamespace(namespace) }
      // A stack in Compose mode runs on one recorded node. That node's entry gets `awaited`: the project files that have not been
      // seen there since the stack changed node.
      const stackNode = membersOf(store.view(), of).length > 0 ? stackNodeOf(store.view(), of) : undefined
      const items = Array.from(store.view().nodes(), ({ id, name }): StackHostSurvey => {
        const host = hosts.find(({ node }) => node.id === id)?.response
        const found = inspections.find(({ node }) => node.id === id)?.response
        return {
          node: id,
          ...(host && { isCaller: host.machines.includes(request.machine) }),
          ...(host?.unenforced && { unenforced: host.unenforced }),
          networks: networks.filter((name) => host?.networks.includes(name)),
          present: sources.filter((_, at) => found?.[at]?.state === 'present'),
          ...(stackNode?.node === name && { awaited: stackNode.awaited }),
          ran: runs.flatMap(({ nodes, ...run }) => (nodes.has(id) ? run : [])),
        }
      })
      return { items }
    },
    'stacks.unnamedVolumes': async ({ project }, { namespace, signal }) => {
      // As in the survey, the volumes of other tools concern only `default`.
      const nodes = namespace === defaultNamespace ? engines.nodes() : []
      const responses = await engines.callAll(nodes, 'listUnnamedVolumes', { project }, lookUpMs, signal)
      const filled = responses.map(async ({ node, response: volumes }) => {
        const question = { names: volumes.map(({ name }) => name), depth: 'fresh' } as const
        const [looks] = await engines.callAll(volumes.length === 0 ? [] : [node], 'lookAtVolumes', question, 2 * lookUpMs, signal)
        // A volume that could not be inspected may hold data.
        return volumes.filter((_, at) => looks?.response[at]?.state !== 'empty').map((each) => ({ ...each, nodeName: node.name }))
      })
      const unchecked = nodes.filter((node) => !responses.some((each) => each.node === node)).map(({ name }) => name)
      return { items: (await Promise.all(filled)).flat(), unchecked }
    },
  }
}

function lastRunsOf(view: StoreView, namespace: string, stack: string) {
  return [...view.services()]
    .filter((service) => namespaceOf(service) === namespace && service.spec.labels?.[stackLabel] === stack)
    .map((service) => ({
      service: service.spec.name,
      hasImageData: mayHaveImageData(view, service, service.rollout?.specVersion ?? 1),
      nodes: new Set(nodesOf(view, service)),
    }))
}

/**
 * The nodes on which the service's replicas last ran. The data of a stopped service may have moved since, so for it the nodes
 * that have its automatically created volumes take precedence.
 */
function nodesOf(view: StoreView, service: Service): readonly (string | undefined)[] {
  const owners = service.stopped ? slotVolumesOf(view, service).map(({ name }) => volumeOwnerOf(view, name)?.node) : []
  return owners.length > 0 ? owners : slotsInUse(view, service).map((slot) => lastRunOf(view, service.id, slot)?.node)
}
