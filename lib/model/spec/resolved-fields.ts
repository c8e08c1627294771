/**
 * Metadata for each field of a resolved task, which is the form that workers receive: the feature level that the field needs, and
 * whether changing it replaces the task. It differs from `spec-fields` only where resolving renames or adds a field.
 */

import type { ResolvedServiceSpec } from './service.js'
import type { MetadataTable } from './spec-field.js'
import { fileAccessFields, specFields } from './spec-fields.js'

const { resources, secrets, configs, ...task } = specFields.task.fields
const { cpus: _reserved, ...reserve } = resources.fields.reserve.fields
const { cpus: _limited, ...limit } = resources.fields.limit.fields
const first = { level: 1, change: 'replace' } as const
const third = { level: 3, change: 'replace' } as const
const payload = { ...fileAccessFields, id: first, target: first, uid: first, gid: first, mode: first }
const engine = { internal: first, subnet: first, driverOptions: first, existing: first }

/**
 * The level 3 fields inside `limit`, `secrets`, `configs` and `networks` concern only containers, whose `image` already requires
 * that level. They are listed here as level 1, so that a process can still run on any worker.
 */
export const resolvedTaskFields: MetadataTable<ResolvedServiceSpec['task']> = {
  ...task,
  ports: { ...third, fields: { name: third, target: third, published: third, protocol: third, address: third } },
  usesImageStopSignal: third,
  namespace: { level: 5, change: 'replace' },
  namespaceId: { level: 5, change: 'replace' },
  reserve: { ...first, fields: { ...reserve, cpuNanos: first } },
  limit: { ...first, fields: { ...limit, cpuNanos: first, pids: first } },
  secrets: { ...secrets, fields: payload },
  configs: { ...configs, fields: payload },
  networks: {
    ...first,
    fields: {
      id: first,
      name: first,
      routed: { ...first, fields: { subnet: first, address: first } },
      engine: { ...first, fields: engine },
    },
  },
}
