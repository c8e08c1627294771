/**
 * Validates responses against Docker's OpenAPI definition. That file is outside the repository, so tests pass `needsDefinition`
 * to be skipped without it.
 */
import { existsSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import { parse } from 'yaml'

const file = fileURLToPath(new URL('../../../../../../shared/data/docker-engine-api.yaml', import.meta.url))
export const needsDefinition = { skip: existsSync(file) ? false : 'needs ../shared/data/docker-engine-api.yaml' }

interface Schema {
  readonly $ref?: string
  readonly allOf?: readonly Schema[]
  readonly type?: string
  readonly format?: string
  readonly enum?: readonly unknown[]
  readonly required?: readonly string[]
  readonly properties?: Readonly<Record<string, Schema>>
  readonly additionalProperties?: Schema | boolean
  readonly items?: Schema
  readonly 'x-nullable'?: boolean
}

interface Definition {
  readonly definitions: Readonly<Record<string, Schema>>
  readonly paths: Record<string, Record<string, { readonly responses: Record<string, { readonly schema?: Schema }> }>>
}

/** Fields that a real engine sends at API 1.50 and the definition lacks, by the end of their path. `^` is the root. */
const undeclared: readonly string[] = [
  '^.ID',
  '^.Warnings',
  '^.BridgeNfIptables',
  '^.BridgeNfIp6tables',
  '.PreviousSpec',
  // The definition gives an attachment the engine's network type, but a real attachment has Swarm's.
  ...['ID', 'Version', 'CreatedAt', 'UpdatedAt', 'Spec', 'DriverState'].map((name) => `NetworksAttachments[].Network.${name}`),
]
/** Values that a real engine sends and the definition's lists lack. */
const unlisted: readonly unknown[] = ['rollback_started', 'rollback_paused', 'rollback_completed']

let definition: Definition | undefined

/**
 * Lists how a response violates the definition: wrong types, values outside an enum, missing and unknown fields, and a success
 * status that the operation does not have.
 * @throws if the definition file is missing
 */
export function responseViolations(method: string, url: string, status: number, body: unknown): readonly string[] {
  definition ??= parse(readFileSync(file, 'utf8'), { uniqueKeys: false }) as Definition
  if (status >= 400) return check({ $ref: '#/definitions/ErrorResponse' }, body, 'error')
  const path = url.replace(/^\/v[\d.]+/, '').replace(/\?.*/, '')
  const operation = Object.entries(definition.paths)
    .filter(([pattern]) => new RegExp(`^${pattern.replace('{id}', '[^/]+').replace('{name}', '.+')}$`).test(path))
    .map(([, operations]) => operations[method.toLowerCase()])
    .find((each) => each !== undefined)
  const response = operation?.responses[status]
  if (response === undefined) return [`${method} ${path} has no status ${status}`]
  return response.schema === undefined || body === undefined ? [] : check(response.schema, body, '')
}

/** Lists how one value violates the named schema, such as `EventMessage`. */
export function schemaViolations(name: string, value: unknown): readonly string[] {
  definition ??= parse(readFileSync(file, 'utf8'), { uniqueKeys: false }) as Definition
  return check({ $ref: `#/definitions/${name}` }, value, name)
}

function flattened(schema: Schema): Schema {
  const referred = schema.$ref === undefined ? [] : [definition?.definitions[schema.$ref.split('/').at(-1) ?? ''] ?? {}]
  const parts = [...[...referred, ...(schema.allOf ?? [])].map(flattened), schema]
  const fields = parts.flatMap(({ properties = {} }) => Object.entries(properties))
  return Object.assign({}, ...parts, fields.length > 0 && { properties: Object.fromEntries(fields) })
}

function check(input: Schema, value: unknown, path: string): readonly string[] {
  const schema = flattened(input)
  const { type = schema.properties && 'object', properties, additionalProperties: others, required = [] } = schema
  // Go writes an empty list or map as null.
  if (value === null) return type === 'array' || type === 'object' || schema['x-nullable'] ? [] : [`${path} is null`]
  const got = Array.isArray(value) ? 'array' : Number.isInteger(value) && type === 'integer' ? type : typeof value
  if (type !== undefined && got !== type) return [`${path} is ${got}, not ${type}`]
  if (schema.enum?.some((each) => isDeepStrictEqual(each, value)) === false && !unlisted.includes(value))
    return [`${path} is ${JSON.stringify(value)}, not one of ${schema.enum.join(', ')}`]
  if (typeof value === 'string' && /^date-?time$/i.test(schema.format ?? '') && !/^\d{4}-\d\d-\d\dT[\d:.]+Z$/.test(value))
    return [`${path} is not a time`]
  if (Array.isArray(value)) return value.flatMap((item) => check(schema.items ?? {}, item, `${path}[]`))
  if (typeof value !== 'object') return []
  return [
    ...required.filter((name) => !(name in value)).map((name) => `${path}.${name} is missing`),
    ...Object.entries(value).flatMap(([name, inner]) => {
      const field = properties?.[name] ?? (typeof others === 'object' ? others : undefined)
      if (field !== undefined) return check(field, inner, `${path}.${name}`)
      const isKnown = properties === undefined || others === true || undeclared.some((end) => `^${path}.${name}`.endsWith(end))
      return isKnown ? [] : [`${path}.${name} is unknown`]
    }),
  ]
}
