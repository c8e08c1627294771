/**
 * Reads the three ways in which a Compose service reserves countable resources such as GPUs: `generic_resources`, `devices` of
 * reservations, and `gpus`.
 */
import { type GenericNeeds, gpuKind } from '../../../../model/nodes/generic.js'
import { type Diagnostics, recordError, reportNoEffect, warnAt } from '../diagnostics.js'
import { readCount, readText, type YamlField } from '../fields.js'
import { knownDeviceRequestKeys } from '../keys.js'
import { type FieldReader, fieldAt, listOf, mapOf, readScalar, unlessEmpty } from '../readers.js'

type Need = readonly [kind: string, amount: number | 'all']

const isAll = ({ source }: YamlField): boolean => source.kind === 'scalar' && (source.text === 'all' || source.text === '-1')

/**
 * @composeKeys services.deploy.resources.reservations.generic_resources
 * - `discrete_resource_spec`: Each item of the list reserves one kind of resource.
 *
 * @composeKeys services.deploy.resources.reservations.generic_resources.discrete_resource_spec
 * - `kind`, `value`: These give the name of the resource, and the number to reserve.
 */
const readDiscrete = mapOf({ discrete_resource_spec: mapOf({ kind: readText, value: readCount }) })

export const readGenericResources = listOf((field, diagnostics): Need | undefined => {
  const { kind, value } = readDiscrete(field, diagnostics).discrete_resource_spec ?? {}
  if (kind !== undefined && value !== undefined) return [kind.toLowerCase(), value]
  return recordError(field, 'expected `discrete_resource_spec` with `kind` and `value`', diagnostics)
})

/**
 * @composeKeys services.gpus services.deploy.resources.reservations.devices
 * - `capabilities`, `count`, `device_ids`, `driver` (mapped): These request GPUs. Without `count` or `device_ids`, the task gets
 *   all GPUs of its node.
 */
const readRequestKeys = mapOf(
  {
    capabilities: listOf(readScalar),
    driver: readScalar,
    count: (field, diagnostics) => (isAll(field) ? ('all' as const) : readCount(field, diagnostics)),
    device_ids: listOf(readScalar),
  },
  knownDeviceRequestKeys,
)

/** A container with a GPU gets these capabilities anyway. */
const usualCapabilities = ['gpu', 'nvidia', 'compute', 'utility']

function readRequest(field: YamlField, diagnostics: Diagnostics, implied: readonly string[]): Need | undefined {
  const { capabilities = [], driver, count, device_ids: ids } = readRequestKeys(field, diagnostics)
  if (driver !== 'nvidia' && ![...implied, ...capabilities].includes('gpu') && !ids?.some((id) => id.includes('/gpu=')))
    return reportNoEffect(field, 'only GPUs are reserved this way; count other devices with `generic_resources`', diagnostics)
  if (count !== undefined && ids !== undefined) return recordError(field, 'give `count` or `device_ids`, not both', diagnostics)
  if (!capabilities.every((each) => usualCapabilities.includes(each)))
    reportNoEffect(
      fieldAt(field, 'capabilities'),
      'set further capabilities in the variable NVIDIA_DRIVER_CAPABILITIES',
      diagnostics,
    )
  if (ids === undefined) return [gpuKind, count ?? 'all']
  const amount = ids.some((id) => /(?:^|=)all$/.test(id)) ? 'all' : ids.length
  warnAt(
    fieldAt(field, 'device_ids'),
    `read as \`count: ${amount}\`; each node chooses among the GPUs that it declares`,
    diagnostics,
  )
  return [gpuKind, amount]
}

export const readDeviceRequests = listOf((field, diagnostics) => readRequest(field, diagnostics, []))

export const readGpus: FieldReader<readonly Need[]> = (field, diagnostics) => {
  if (field.source.kind !== 'scalar') return listOf((item) => readRequest(item, diagnostics, ['gpu']))(field, diagnostics)
  const amount = isAll(field) ? 'all' : readCount(field, diagnostics)
  return amount === undefined ? undefined : [[gpuKind, amount]]
}

/**
 * Amounts within one key are added up. Across keys, the largest counts, because files often state the same need twice: for
 * Compose and for Swarm.
 */
export function genericOf(...keys: readonly (readonly Need[] | undefined)[]): GenericNeeds | undefined {
  const most = new Map<string, number>()
  for (const needs of keys) {
    const sums = new Map<string, number>()
    for (const [kind, amount] of needs ?? [])
      sums.set(kind, (sums.get(kind) ?? 0) + (amount === 'all' ? Number.POSITIVE_INFINITY : amount))
    for (const [kind, sum] of sums) if (sum > (most.get(kind) ?? 0)) most.set(kind, sum)
  }
  return unlessEmpty(Object.fromEntries([...most].map(([kind, sum]) => [kind, Number.isFinite(sum) ? sum : ('all' as const)])))
}
