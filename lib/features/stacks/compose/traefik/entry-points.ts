/**
 * Finds the middlewares and TLS options that a Traefik service's flags and variables set on an entry point. They apply to every
 * router of that entry point, so those that may restrict access ("guards") are copied into each router's labels before the labels
 * are converted to skein routes.
 */

import { fieldAt } from '../readers.js'
import type { FileService } from '../service/service.js'
import { itemsOf, type TraefikLabel, type TraefikLabels } from './traefik-labels.js'

export const publicEntryPoints = ['web', 'websecure', 'http', 'https']
const flag = /--entrypoints\.(\w+)\.http\.(middlewares|tls\.options)(?:\[\d+\])?[= ]["']?((?:, *|[-\w@.])+)/gi

export interface EntrySetting extends TraefikLabel {
  readonly entryPoint: string
  /** `middlewares` or `tls.options`. */
  readonly key: string
}

/**
 * Extracts the settings from a service's entrypoint, command and environment. Any image may contain Traefik, so this applies to
 * every service.
 */
export function entrySettingsOf({ declared, field }: FileService): readonly EntrySetting[] {
  const environment = Object.entries(declared.environment ?? {})
    .filter(([name]) => name.startsWith('TRAEFIK_'))
    .map(([name, value]) => `${name.replace('TRAEFIK_', '--').replaceAll('_', '.')}=${value}`)
  return Object.entries({ entrypoint: declared.entrypoint, command: declared.command, environment }).flatMap(([at, args = []]) =>
    [...args.join(' ').toLowerCase().matchAll(flag)].map(([, entryPoint = '', key = '', value = '']) => ({
      entryPoint,
      key,
      value,
      location: fieldAt(field, at),
    })),
  )
}

/** The labels as if each router named the guards of its entry points itself. */
export function withEntryGuards(
  labels: TraefikLabels,
  routers: readonly string[],
  settings: readonly EntrySetting[],
  mayGuard: (middleware: TraefikLabel) => boolean,
): TraefikLabels {
  const result = new Map(labels)
  for (const router of routers) {
    const named = itemsOf(labels.get(`${router}.entrypoints`)).map((name) => name.toLowerCase())
    const entryPoints = named.length > 0 ? named : publicEntryPoints
    for (const setting of settings.filter(({ entryPoint }) => entryPoints.includes(entryPoint))) {
      const { key, location } = setting
      const guards = itemsOf(setting).filter((value) => key === 'tls.options' || mayGuard({ value, location }))
      const value = [...new Set([...guards, ...itemsOf(result.get(`${router}.${key}`))])].join()
      if (guards.length > 0) result.set(`${router}.${key}`, { value, location })
    }
  }
  return result
}
