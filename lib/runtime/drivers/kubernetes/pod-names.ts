/** Kubernetes' rules for names and values. Source: "Object Names and IDs" and "Labels and Selectors" in its documentation. */

import { sha256Hex } from '../../../base/values/sha256.js'
import type { StringMap } from './pod-types.js'

const dnsLabelPattern = /^(?=.{1,63}$)[a-z0-9](?:[-a-z0-9]*[a-z0-9])?$/
const labelValuePattern = /^(?=.{1,63}$)[A-Za-z0-9](?:[-\w.]*[A-Za-z0-9])?$/

/** True for a DNS label of RFC 1123. */
export function isDnsLabel(text: string): boolean {
  return dnsLabelPattern.test(text)
}

export function isDnsName(text: string): boolean {
  return text.length <= 253 && text.split('.').every(isDnsLabel)
}

export function isLabelValue(text: string): boolean {
  return text === '' || labelValuePattern.test(text)
}

/** True for the key of a label or an annotation. */
export function isLabelKey(text: string): boolean {
  const at = text.indexOf('/')
  return labelValuePattern.test(text.slice(at + 1)) && (at < 0 || isDnsName(text.slice(0, at)))
}

/** The entries whose keys Kubernetes takes for annotations. */
export function annotationsOf(labels: StringMap = {}): StringMap | undefined {
  const entries = Object.entries(labels).filter(([key]) => isLabelKey(key))
  return entries.length === 0 ? undefined : Object.fromEntries(entries)
}

/** The nearest name that every kind of object may have. Different texts can give the same name. */
export function plainName(text: string, charsMax = 63): string {
  const words = text.toLowerCase().match(/[a-z0-9]+(?:-+[a-z0-9]+)*/g) ?? ['x']
  const name = words.join('-')
  // The name of a Service must begin with a letter.
  return (/^\d/.test(name) ? `x-${name}` : name).slice(0, charsMax).replace(/-+$/, '')
}

/** The text itself if Kubernetes takes it as a name. Otherwise the nearest name, with a digest that keeps different texts apart. */
export function uniqueName(text: string, charsMax = 63): string {
  if (plainName(text, charsMax) === text) return text
  return `${plainName(text, charsMax - 11)}-${shortDigest(text)}`
}

export function shortDigest(text: string): string {
  return sha256Hex(text).slice(0, 10)
}

/**
 * Kubernetes turns `$$` into `$` and expands `$(NAME)` in commands and variables. This doubles each `$` that it would touch. A
 * `$` before `{{` is doubled too, because the export to Kubernetes manifests replaces a `{{...}}` template with `$(NAME)`.
 */
export function escapeDollars(text: string): string {
  return text.replace(/\$(?=[$(]|\{\{)|(?<=\$)\$/g, '$$$$')
}

/** Bytes in the largest binary unit that divides them, such as `256Mi`. */
export function bytesQuantity(bytes: number): string {
  const units = ['', 'Ki', 'Mi', 'Gi', 'Ti']
  const power = bytes === 0 ? 0 : units.findLastIndex((_, at) => bytes % 1024 ** at === 0)
  return `${bytes / 1024 ** power}${units[power]}`
}

export function cpuQuantity(cpuNanos: number): string {
  const millis = Math.ceil(cpuNanos / 1e6)
  return millis % 1000 === 0 ? String(millis / 1000) : `${millis}m`
}

/** Kubernetes counts time in whole seconds. */
export function toKubernetesSeconds(ms: number): number {
  return Math.ceil(ms / 1000)
}

/** Undefined for an empty list, and for an object whose members are all undefined. */
export function unlessEmpty<Value extends object>(value: Value | undefined): Value | undefined {
  return value !== undefined && Object.values(value).some((each) => each !== undefined) ? value : undefined
}
