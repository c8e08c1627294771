/** Docker's specs refer to networks, secrets and configs by id, and skein's by name. The table of fields works with names. Pure. */
import type { Network } from '../../../protocol/contract/networks.js'
import { badRequest, notFound } from '../errors.js'
import { withValue } from './field.js'
import { predefinedNetworks } from './network-fields.js'
import { type DockerSpec, readDockerSpec } from './shape.js'

type Named = readonly { readonly id: string; readonly name: string }[]

export interface ReferenceTargets {
  readonly networks: readonly Network[]
  readonly secrets: Named
  readonly configs: Named
}

/** A name stands in for the id of an object that is gone, or that the key may not list. */
export function withIds(spec: DockerSpec, { networks, secrets, configs }: ReferenceTargets): DockerSpec {
  const idOf = (objects: Named, name: string | undefined) => objects.find((each) => each.name === name)?.id ?? name
  const { Networks, ContainerSpec = {} } = spec.TaskTemplate ?? {}
  return readDockerSpec({
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      Networks: Networks?.map((use) => ({ ...use, Target: idOf(networks, use.Target) })),
      ContainerSpec: {
        ...ContainerSpec,
        Secrets: ContainerSpec.Secrets?.map((use) => ({ ...use, SecretID: idOf(secrets, use.SecretName) })),
        Configs: ContainerSpec.Configs?.map((use) => ({ ...use, ConfigID: idOf(configs, use.ConfigName) })),
      },
    },
  })
}

/** @throws {DockerError} 404 for an unknown network, 400 for an ambiguous one */
export function withNames(spec: DockerSpec, networks: Named): DockerSpec {
  const { Networks, ContainerSpec: { Secrets, Configs } = {} } = spec.TaskTemplate ?? {}
  const values = {
    Networks: Networks?.map((use) => ({ ...use, Target: nameOf(networks, use.Target ?? '') })),
    'ContainerSpec.Secrets': Secrets?.map(({ SecretID: _id, ...use }) => use),
    'ContainerSpec.Configs': Configs?.map(({ ConfigID: _id, ...use }) => use),
  }
  return Object.entries(values).reduce((next, [path, value]) => withValue(next, `TaskTemplate.${path}`, value), spec)
}

function nameOf(networks: Named, ref: string): string {
  const exact = networks.find(({ id }) => id === ref) ?? networks.find(({ name }) => name === ref)
  if (exact === undefined && predefinedNetworks.includes(ref)) return ref
  const found = exact === undefined ? networks.filter(({ id }) => ref !== '' && id.startsWith(ref)) : [exact]
  if (found.length > 1) throw badRequest(`network ${ref} is ambiguous (${found.length} matches found)`)
  if (found[0] === undefined) throw notFound('network', ref)
  return found[0].name
}
