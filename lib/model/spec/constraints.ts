/** Placement constraints in Swarm's syntax: `node.labels.zone == eu`, `node.role != manager`. Parser and matcher. */

import type { Node } from '../nodes/node.js'
import { specError } from '../spec-error.js'

export type NodeAttributes = Pick<Node, 'id' | 'name' | 'role' | 'labels' | 'description'>

/** One parsed constraint; `text` is as the user wrote it, for explanations. */
export interface Constraint {
  readonly text: string
  readonly attribute: ConstraintAttribute
  readonly equal: boolean
  /** The value to compare with, in lower case and normalised like the node's attribute. */
  readonly value: string
}

/** A node property that a constraint or spread preference can refer to. */
export type ConstraintAttribute =
  { readonly name: 'id' | 'hostname' | 'name' | 'role' | 'os' | 'arch' } | { readonly name: 'label'; readonly label: string }

const keyForm = /^[a-z_][a-z0-9\-_.]+$/i
const valueForm = /^[a-z0-9:\-_\s.*()?+[\]\\^$|/]+$/i
const labelPrefix = 'node.labels.'
const attributes: Readonly<Record<string, ConstraintAttribute>> = {
  'node.id': { name: 'id' },
  'node.hostname': { name: 'hostname' },
  'node.name': { name: 'name' },
  'node.role': { name: 'role' },
  'node.platform.os': { name: 'os' },
  'node.platform.arch': { name: 'arch' },
}
const knownKeys = `${Object.keys(attributes).join(', ')}, ${labelPrefix}NAME`

/** Node.js, uname and Docker name architectures differently. These aliases map to Docker's names. */
const sameArch: Readonly<Record<string, string>> = {
  x64: 'amd64',
  x86_64: 'amd64',
  aarch64: 'arm64',
  ia32: '386',
  i386: '386',
  i686: '386',
}
const sameOs: Readonly<Record<string, string>> = { win32: 'windows', macos: 'darwin' }

/**
 * Parses constraints, all of which must hold.
 * @param path Key path of the list, for the message.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC naming the constraint and what is wrong with it
 * @see Docker Swarm's constraint syntax
 */
export function parseConstraints(texts: readonly string[], path = 'placement.constraints'): readonly Constraint[] {
  return texts.map((text, index) => {
    const parsed = readConstraint(text)
    if (typeof parsed !== 'string') return parsed
    throw specError(`'${text}': ${parsed}`, {
      path: `${path}[${index}]`,
      got: text,
    })
  })
}

/**
 * Parses spread preferences: attributes over whose values tasks are evened out, in order.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC naming the preference
 */
export function parseSpread(keys: readonly string[], path = 'placement.spread'): readonly ConstraintAttribute[] {
  return keys.map((key, index) => {
    const attribute = readAttribute(key.trim())
    if (attribute !== undefined) return attribute
    throw specError(`'${key}': expected one of ${knownKeys}`, {
      path: `${path}[${index}]`,
      got: key,
    })
  })
}

/** Returns the parsed constraint, or an error message. */
function readConstraint(text: string): Constraint | string {
  const operator = /==|!=/.exec(text)
  if (operator === null) return `expected 'KEY == VALUE' or 'KEY != VALUE'`
  const key = text.slice(0, operator.index).trim()
  const value = text.slice(operator.index + 2).trim()
  if (!keyForm.test(key)) return `'${key}' is not a key`
  if (!valueForm.test(value)) return value === '' ? 'the value is missing' : `'${value}' is not a value`
  const attribute = readAttribute(key)
  if (attribute === undefined) return `unknown key '${key}'; expected one of ${knownKeys}`
  return { text: text.trim(), attribute, equal: operator[0] === '==', value: comparable(attribute, value) }
}

/** Parses spread keys and skips invalid ones, which validation of the spec has already refused. */
export function readSpread(keys: readonly string[]): readonly ConstraintAttribute[] {
  return keys.flatMap((key) => readAttribute(key.trim()) ?? [])
}

/** Keys are case-insensitive, but label names are case-sensitive. */
function readAttribute(key: string): ConstraintAttribute | undefined {
  const lower = key.toLowerCase()
  if (lower.startsWith(labelPrefix)) {
    const label = key.slice(labelPrefix.length)
    return label === '' ? undefined : { name: 'label', label }
  }
  return Object.hasOwn(attributes, lower) ? attributes[lower] : undefined
}

/** The node's normalised, lower-case value of an attribute. A missing value is '', so that `!=` matches. */
export function attributeOf(node: NodeAttributes, attribute: ConstraintAttribute): string {
  return comparable(attribute, rawValue(node, attribute))
}

function rawValue(node: NodeAttributes, attribute: ConstraintAttribute): string {
  switch (attribute.name) {
    case 'id':
      return node.id
    case 'hostname':
      return node.description?.hostname ?? ''
    case 'name':
      return node.name
    case 'role':
      return node.role
    case 'os':
      return node.description?.os ?? ''
    case 'arch':
      return node.description?.arch ?? ''
    case 'label':
      return (Object.hasOwn(node.labels, attribute.label) ? node.labels[attribute.label] : undefined) ?? ''
  }
}

function comparable(attribute: ConstraintAttribute, value: string): string {
  const lower = value.toLowerCase()
  if (attribute.name === 'arch') return sameArch[lower] ?? lower
  if (attribute.name === 'os') return sameOs[lower] ?? lower
  return lower
}

export function meetsConstraint(node: NodeAttributes, constraint: Constraint): boolean {
  return (attributeOf(node, constraint.attribute) === constraint.value) === constraint.equal
}

/** True when the node meets all constraints. No node meets an invalid constraint. */
export function meetsConstraints(node: NodeAttributes, texts: readonly string[]): boolean {
  return readConstraints(texts).every((constraint) => typeof constraint !== 'string' && meetsConstraint(node, constraint))
}

/** Caches parsed lists, because the same spec is checked for every task. */
const parsed = new WeakMap<readonly string[], readonly (Constraint | string)[]>()

/** Returns the parsed constraint or an error message for each text. */
export function readConstraints(texts: readonly string[]): readonly (Constraint | string)[] {
  let constraints = parsed.get(texts)
  if (constraints === undefined) {
    constraints = texts.map(readConstraint)
    parsed.set(texts, constraints)
  }
  return constraints
}
