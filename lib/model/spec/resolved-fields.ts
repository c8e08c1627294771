/**
 * Metadata for each field of a resolved task, the form with defaults that workers receive. `level` is the feature level that a
 * worker must support to obey the field. `change: 'replace'` means that changing the field replaces the task, and `fields`
 * describes nested objects. The rows are those of the user's spec (`specFields`), except where resolving renames or adds a field.
 */

import type { ResolvedServiceSpec } from './service.js'
import type { MetadataTable } from './spec-field.js'
import { specFields } from './spec-fields.js'
import { fileAccessFields } from './task-fields.js'

const { resources, secrets, certificates: _certificates, configs, ...task } = specFields.task.fields
const { cpus: _reserved, ...reserve } = resources.fields.reserve.fields
const { cpus: _limited, ...limit } = resources.fields.limit.fields
const levelOne = { level: 1, change: 'replace' } as const
const levelThree = { level: 3, change: 'replace' } as const
const payload = { ...fileAccessFields, id: levelOne, target: levelOne, uid: levelOne, gid: levelOne, mode: levelOne }
const engine = { internal: levelOne, subnet: levelOne, driverOptions: levelOne, existing: levelOne }

export const resolvedTaskFields: MetadataTable<ResolvedServiceSpec['task']> = {
  ...task,
  ports: {
    ...levelThree,
    fields: { name: levelThree, target: levelThree, published: levelThree, protocol: levelThree, address: levelThree },
  },
  usesImageStopSignal: levelThree,
  namespace: { level: 5, change: 'replace' },
  namespaceId: { level: 5, change: 'replace' },
  reserve: { ...levelOne, fields: { ...reserve, cpuNanos: levelOne } },
  limit: { ...levelOne, fields: { ...limit, cpuNanos: levelOne, pids: levelOne } },
  secrets: { ...secrets, fields: payload },
  configs: { ...configs, fields: payload },
  networks: {
    ...levelOne,
    fields: {
      id: levelOne,
      name: levelOne,
      routed: { ...levelOne, fields: { subnet: levelOne, address: levelOne } },
      engine: { ...levelOne, fields: engine },
    },
  },
}
