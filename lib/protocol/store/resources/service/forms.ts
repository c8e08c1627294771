/**
 * The codecs ("forms") with which the store encodes service records and resolved specs. A resolved spec is the user's spec with
 * every default filled in.
 *
 * `openFields` packs the listed fields by position, and any others as a trailing map. `listOr` gives a default for rows written
 * before the field existed, and `free` accepts any value.
 */

import { badMessage, number, oneOf } from '../../../../base/wire/decode.js'
import type { PayloadRef } from '../../../../model/data/payload.js'
import type { EnsureRecord, ResolvedServiceSpec, Service, ServiceSpec } from '../../../../model/spec/service.js'
import { defaultNetwork, type NetworkRef } from '../../../../model/traffic/network.js'
import { count, fields, free, labels, listOr, maybe, openFields, plain, text, texts } from '../../forms.js'

// The spec was validated before it was stored. It keeps the user's keys in the user's order.
export const userSpec = plain<ServiceSpec>((value, path) => {
  if (typeof value === 'object' && value !== null && 'name' in value && 'task' in value) return value as ServiceSpec
  throw badMessage(path, 'a service spec', value)
})

/** The first seven fields are always written. Unset fields at the end are omitted. */
export const serviceForm = openFields<Service>(
  {
    id: text,
    spec: userSpec,
    previous: maybe(userSpec),
    specVersion: count,
    createdAtMs: count,
    updatedAtMs: count,
    version: count,
    restartedVersion: maybe(count),
    ensured: maybe(fields<EnsureRecord>({ digests: texts, replicas: count })),
    scheduledAtMs: maybe(plain(number)),
    preDeployedVersion: maybe(count),
  },
  7,
)

const payloadRefForm = openFields<PayloadRef>({ id: text, target: text })

const networkRefForm = openFields<NetworkRef>({ id: text, name: text })

export const specForm = openFields<ResolvedServiceSpec>({
  name: text,
  labels,
  task: openFields<ResolvedServiceSpec['task']>({
    driver: text,
    command: texts,
    env: labels,
    workingDir: maybe(text),
    stopSignal: text,
    stopGraceMs: count,
    reserve: openFields<ResolvedServiceSpec['task']['reserve']>({ cpuNanos: count, memoryBytes: count }),
    limit: openFields<ResolvedServiceSpec['task']['limit']>({ cpuNanos: maybe(count), memoryBytes: maybe(count) }),
    options: free,
    secrets: listOr(payloadRefForm, []),
    configs: listOr(payloadRefForm, []),
    networks: listOr(networkRefForm, [{ id: defaultNetwork.id, name: defaultNetwork.name }]),
    selfFenceAfterMs: maybe(count),
  }),
  mode: openFields<ResolvedServiceSpec['mode']>({ replicas: count }),
  placement: openFields<ResolvedServiceSpec['placement']>({ constraints: texts, spread: texts, maxPerNode: count }),
  restart: openFields<ResolvedServiceSpec['restart']>({
    when: plain(oneOf('any', 'on-failure', 'none')),
    delayMs: count,
    attemptsMax: count,
    windowMs: count,
  }),
})

/**
 * Packs a resolved spec for a command that also carries the user's spec. Fields that later releases add get their defaults when
 * an older command is applied. Variables, labels and options are omitted, because two copies might not fit in one command.
 */
export function packSpec(resolved: ResolvedServiceSpec): unknown {
  return specForm.pack({ ...resolved, labels: {}, task: { ...resolved.task, env: {}, options: undefined } })
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function unpackSpec(packed: unknown, { labels = {}, task }: ServiceSpec): ResolvedServiceSpec {
  const resolved = specForm.unpack(packed, 'resolved')
  return { ...resolved, labels, task: { ...resolved.task, env: task.env ?? {}, options: task.options } }
}
