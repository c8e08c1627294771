/** Reads Traefik's labels of a service: their values, lists and rules. */

import type { Place } from '../../../../model/stacks/note.js'
import type { Route } from '../../../../model/traffic/http-route.js'
import { hostForm, pathForm } from '../../../../model/traffic/http-route.js'
import { fieldAt, omitUndefined } from '../readers.js'
import type { FileService } from '../service/service.js'

export interface TraefikLabel {
  readonly value: string
  readonly location: Place
}

/** By name in lower case, because Traefik ignores the case. */
export type TraefikLabels = ReadonlyMap<string, TraefikLabel>

/** A list that is written as `name[0]`, `name[1]` becomes one label `name` with commas. */
export function labelsOf({ declared, field }: FileService): TraefikLabels {
  const labels = new Map<string, TraefikLabel>()
  const add = (written: Readonly<Record<string, string>> | undefined, ...keys: string[]): void => {
    for (const [key, value] of Object.entries(written ?? {})) {
      const name = key.toLowerCase().replace(/\[\d+\]$/, '')
      if (!name.startsWith('traefik.')) continue
      const before = name.length < key.length ? labels.get(name) : undefined
      labels.set(name, { value: before ? `${before.value},${value}` : value, location: fieldAt(field, ...keys, key) })
    }
  }
  add(declared.labels, 'labels')
  add(declared.deploy?.labels, 'deploy', 'labels')
  return labels
}

/** Traefik reads these spellings as false. */
export function isOff(label: TraefikLabel | undefined): boolean {
  return /^(?:false|f|0)$/i.test(label?.value ?? '')
}

export function itemsOf(label: TraefikLabel | undefined): readonly string[] {
  return (label?.value.split(',') ?? []).map((item) => item.trim()).filter((item) => item !== '')
}

/**
 * Converts a Traefik rule to routes. Supports `Host`, `PathPrefix` or both, in alternatives joined by `||`, and returns undefined
 * for any other rule. `count` receives the number of routes before they are created, so that it can throw if there are too many.
 */
export function parseRule(rule: string, count: (routes: number) => void): readonly Route[] | undefined {
  const routes: Route[] = []
  for (const alternative of rule.replace(/\s/g, '').split('||')) {
    const terms = new Map<string, readonly (string | undefined)[]>()
    for (const term of alternative.replace(/^\((.*\))\)$/, '$1').split('&&')) {
      const [, name, list = ''] = /^(Host|PathPrefix)\([`"](.*)[`"]\)$/.exec(term) ?? []
      const values = list.split(/[`"],[`"]/)
      if (name === undefined || terms.has(name) || !values.every((each) => (name === 'Host' ? hostForm : pathForm).test(each)))
        return undefined
      terms.set(name, values)
    }
    const [hosts, paths] = [terms.get('Host') ?? [undefined], terms.get('PathPrefix') ?? [undefined]]
    count(hosts.length * paths.length)
    for (const host of hosts) for (const path of paths) routes.push(omitUndefined({ host: host?.toLowerCase(), path }))
  }
  return routes
}
