/**
 * Validates node names, labels and descriptions that come from peers and operators. A description is what a node reports about
 * its host, its skein release and its drivers, which run tasks as containers, processes or functions.
 */

import type { GenericSchema } from 'valibot'
import { type Capability, supports } from '../capabilities.js'
import { labelsSchema, nameSchema } from '../spec/spec-values.js'
import { checkSchema, flag, integerInRange, listOf, mapOf, oneOf, openObject, optional, plainData, text } from '../validate.js'
import { genericCountsSchema } from './generic.js'
import type { DriverStatus, NodeDescription } from './node.js'
import { setAsideReasons, setAsideReportedMax } from './set-aside.js'

// Node names may contain dots, as host names do. Service names may not, because `service.slot` names a task.
const nodeNameForm = /^(?=.{1,63}$)[A-Za-z0-9](?:[-_.A-Za-z0-9]*[A-Za-z0-9])?$/
const expectedNodeName = '1 to 63 letters, digits, - _ and ., first and last a letter or digit'
const line = text(/^[^\0]{0,255}$/, 'text of at most 255 characters')
const setAside = openObject({ name: line, service: line, reason: oneOf(setAsideReasons) })

export const driverStatusSchema = openObject({
  runtime: optional(line),
  trouble: optional(line),
  warning: optional(line),
  namesObstacle: optional(line),
  allowsPrivileged: optional(flag()),
  setAside: optional(listOf(setAside, setAsideReportedMax, 'containers')),
} satisfies Record<Exclude<keyof DriverStatus, 'health'>, unknown>) as GenericSchema<unknown, DriverStatus>

const descriptionSchema = openObject({
  hostname: line,
  os: line,
  arch: line,
  pid: integerInRange(0, 2 ** 31, 'process id'),
  resources: openObject({
    cpuNanos: integerInRange(0, Number.MAX_SAFE_INTEGER, 'billionths of a CPU'),
    memoryBytes: integerInRange(0, Number.MAX_SAFE_INTEGER, 'bytes'),
  }),
  generic: optional(genericCountsSchema),
  drivers: listOf(nameSchema, 64, 'driver names'),
  driverStatus: optional(mapOf(nameSchema, driverStatusSchema)),
  driverAbilities: optional(mapOf(nameSchema, listOf(nameSchema, 64, 'abilities'))),
  software: optional(
    openObject({
      version: text(/^[-+.0-9A-Za-z]{1,64}$/, 'a version'),
      level: integerInRange(1, 2 ** 31, 'the level it understands'),
    }),
  ),
})

/** A node's name. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkNodeName(value: unknown, path = 'name'): string {
  return checkSchema(text(nodeNameForm, expectedNodeName), value, path)
}

/** Labels of a node. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC with the label's path */
export function checkLabels(value: unknown, path = 'labels'): Readonly<Record<string, string>> {
  return checkSchema(labelsSchema, plainData(value, path), path)
}

/** The description that a peer sends when it registers. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkNodeDescription(value: unknown, path = 'description'): NodeDescription {
  const {
    software,
    generic,
    driverStatus = {},
    driverAbilities = {},
    ...rest
  } = checkSchema(descriptionSchema, plainData(value, path), path)
  // Keeping only offered drivers bounds the size.
  const statuses = Object.entries(driverStatus).filter(([name]) => rest.drivers.includes(name))
  const declared = Object.entries(driverAbilities).filter(([name]) => rest.drivers.includes(name))
  // Always set the `software` property, because a record restored from a snapshot has it too.
  return {
    ...rest,
    software,
    ...(generic && { generic }),
    ...(statuses.length > 0 && { driverStatus: Object.fromEntries(statuses) }),
    ...(declared.length > 0 && { driverAbilities: Object.fromEntries(declared) }),
  }
}

/** The fields of a description that the last release lacks. Its managers would drop them. */
const laterFields: Partial<Record<keyof NodeDescription, Capability>> = {}

/** The description without the fields that were added after this feature level. */
export function descriptionAtLevel(description: NodeDescription, level: number, later = laterFields): NodeDescription {
  const known = Object.entries(description).filter(([name]) => {
    const capability = later[name as keyof NodeDescription]
    return capability === undefined || supports(level, capability)
  })
  return Object.fromEntries(known) as NodeDescription
}
