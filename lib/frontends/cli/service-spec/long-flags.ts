/** Parses `--publish`, `--route` and `--mount`, in Docker's short forms and as lists of `key=value`. */

import { existsSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { InvalidArgumentError } from 'commander'
import { homeIn } from '../../../base/paths.js'
import { textOfFile } from '../../../base/text/decode-text.js'
import { sha256Hex } from '../../../base/values/sha256.js'
import { clientPath, hostPath, parseVolume, propagations } from '../../../features/stacks/compose/values/mount-text.js'
import { expectedRate, parseRate } from '../../../features/stacks/compose/values/rate.js'
import { seccompFileOf, seccompOptionOf } from '../../../features/stacks/compose/values/seccomp.js'
import type { Mount } from '../../../model/data/mount.js'
import { type Route, shortRoute } from '../../../model/traffic/http-route.js'
import type { Port } from '../../../model/traffic/port.js'
import { parsePorts } from '../../../model/traffic/short-ports.js'
import { count, duration, fileMode, memoryBytes, pairOf } from '../flags.js'
import type { FlagContext } from './setting.js'

type Fields = Readonly<Record<string, unknown>>
/** Maps a key of the flag to the fields that it sets. The model validates the result. */
type Keys = Readonly<Record<string, (text: string, before: Fields) => Fields>>

const field =
  (name: string, parse: (text: string) => unknown = String) =>
  (text: string) => ({ [name]: parse(text) })
const entry = (name: string) => (text: string, before: Fields) => ({
  [name]: { ...(before[name] as Fields), ...Object.fromEntries([pairOf(text)]) },
})

/** Sets a field of an option that is an object. */
const within = (name: string, inner: Keys[string]) => (text: string, before: Fields) => {
  const own = typeof before[name] === 'object' ? (before[name] as Fields) : {}
  return { [name]: { ...own, ...inner(text, own) } }
}
/** The key may be repeated. */
const item = (name: string) => (text: string, before: Fields) => ({ [name]: [...((before[name] as string[]) ?? []), text] })
/** Reads `Name: value` or `Name=value`. */
const header = (name: string) => (text: string, before: Fields) => entry(name)(text.replace(/[:=] */, '='), before)
/** Switching an option on keeps the settings that came before. */
const toggled = (name: string) => (text: string, before: Fields) => ({ [name]: isOn(text) && (before[name] ?? true) })

const portKeys: Keys = {
  name: field('name'),
  target: field('target', count),
  published: field('published', count),
  protocol: field('protocol'),
  mode: field('mode'),
  address: field('address'),
  balance: field('balance'),
  'proxy-protocol': field('proxyProtocol'),
}

const routeKeys: Keys = {
  host: field('host'),
  path: field('path'),
  port: field('port', (text) => (/^\d+$/.test(text) ? Number(text) : text)),
  'strip-path': field('stripPath', isOn),
  tls: field('tls'),
  secret: (secret, { tls }) => ({ tls: { ...(tls as Fields), secret } }),
  'key-secret': (keySecret, { tls }) => ({ tls: { ...(tls as Fields), keySecret } }),
  redirect: field('redirect', isOn),
  'max-body': field('bodyBytesMax', memoryBytes),
  h2c: field('h2c', isOn),
  allow: item('allow'),
  deny: item('deny'),
  'redirect-to': field('redirectTo'),
  'cors-origin': within('cors', item('origins')),
  'cors-method': within('cors', item('methods')),
  'cors-header': within('cors', item('headers')),
  'cors-expose': within('cors', item('expose')),
  'cors-credentials': within('cors', field('credentials', isOn)),
  'cors-max-age': within('cors', field('maxAgeMs', duration)),
  'rate-limit': within('rateLimit', rateIn),
  'rate-limit-period': within('rateLimit', field('periodMs', duration)),
  'rate-limit-burst': within('rateLimit', field('burst', count)),
  'basic-auth': within('basicAuth', field('secret')),
  'basic-auth-realm': within('basicAuth', field('realm')),
  'basic-auth-user-header': within('basicAuth', field('userHeader')),
  'basic-auth-remove-header': within('basicAuth', field('removeHeader', isOn)),
  'forward-auth': within('forwardAuth', field('url')),
  'forward-auth-request-header': within('forwardAuth', item('requestHeaders')),
  'forward-auth-response-header': within('forwardAuth', item('responseHeaders')),
  'guard-prefix': field('guardPrefix', isOn),
  'request-header': header('requestHeaders'),
  'response-header': header('responseHeaders'),
  'prefer-local': field('preferLocal', isOn),
  http2: field('http2', isOn),
  assets: field('assets'),
  sticky: toggled('sticky'),
  'sticky-cookie': within('sticky', field('cookie')),
  'sticky-max-age': within('sticky', field('maxAgeMs', duration)),
  'sticky-secure': within('sticky', field('secure', isOn)),
  'sticky-http-only': within('sticky', field('httpOnly', isOn)),
  'sticky-same-site': within('sticky', field('sameSite')),
  'sticky-domain': within('sticky', field('domain')),
  compress: toggled('compress'),
  'compress-min-size': within('compress', field('minBytes', memoryBytes)),
  'compress-type': within('compress', item('types')),
  'compress-except-type': within('compress', item('exceptTypes')),
  'response-timeout': within('timeouts', field('responseMs', duration)),
  'idle-timeout': within('timeouts', field('idleMs', duration)),
}

const mountKeys: Keys = {
  type: field('type'),
  source: field('source'),
  src: field('source'),
  target: field('target'),
  destination: field('target'),
  dst: field('target'),
  readonly: field('readOnly', isOn),
  ro: field('readOnly', isOn),
  shared: field('shared', isOn),
  'bind-propagation': field('propagation'),
  'volume-nocopy': field('noCopy', isOn),
  'volume-driver': field('driver'),
  'volume-label': entry('labels'),
  'volume-opt': entry('driverOptions'),
  'tmpfs-size': field('sizeBytes', memoryBytes),
  'tmpfs-mode': field('mode', fileMode),
}

export function parseRouteFlag(text: string): Route {
  return text.includes('=') ? fieldsIn(text, routeKeys) : shortRoute(text)
}

export function routeName({ host = '*', path = '/' }: Route): string {
  return host + path
}

/** Formats a route for display. Request header values may be tokens, so each is replaced by a short hash. */
export function routeText(route: Route): string {
  const digest = (value: string): string => value && `#${sha256Hex(value).slice(0, 6)}`
  const { host: _host, path: _path, requestHeaders: headers, ...others } = route
  const requestHeaders = Object.fromEntries(Object.entries(headers ?? {}).map(([name, value]) => [name, digest(value)]))
  const settings = { ...others, ...(headers && { requestHeaders }) }
  return [routeName(route), ...Object.entries(settings).map(([key, value]) => `${key}=${JSON.stringify(value)}`)].join(' ')
}

/** The ports of a flag, or of an item of a spec. */
export function portsIn(item: unknown): readonly Port[] {
  if (typeof item === 'object') return [item as Port]
  const text = String(item)
  return text.includes('=') ? [fieldsIn(text, portKeys)] : parsePorts(text, '--publish')
}

/** The name by which `--publish-rm` finds a port. As in Docker it is the target, if the port has one. */
export function portName({ target, published, name, protocol = 'tcp' }: Port): string {
  return `${target ?? published ?? name}/${protocol}`
}

export function portText({ target, published, address, protocol, mode, name, balance, proxyProtocol }: Port): string {
  const numbers = [address, published, target ?? '$PORT'].filter((each) => each !== undefined).join(':')
  return [
    protocol === 'udp' ? `${numbers}/udp` : numbers,
    mode === 'host' && mode,
    name,
    balance,
    proxyProtocol && `proxy-protocol=${proxyProtocol}`,
  ]
    .filter(Boolean)
    .join(' ')
}

export function parseMountFlag(text: string, { cwd, env }: FlagContext): Mount {
  const bases = { dir: cwd, home: homeIn(env) }
  if (/^[-a-z]+[=,]/.test(text)) {
    const mount = { type: 'volume', ...fieldsIn(text, mountKeys) } as Mount
    return (mount.type === 'bind' || mount.type === 'files') && mount.source
      ? { ...mount, source: (mount.type === 'bind' ? hostPath : clientPath)(mount.source, bases) }
      : mount
  }
  const parsed = parseVolume(text, bases)
  if (parsed?.ignored.length === 0) return parsed.mount
  const options = ['ro', 'nocopy', ...propagations].join(', ')
  throw new InvalidArgumentError(
    `Expected type=volume,source=NAME,target=PATH, or [SOURCE:]TARGET[:OPTIONS] with options from ${options}.`,
  )
}

/** The engine takes a seccomp profile as text, so its file is read here. */
export function securityOptionIn(text: string, { cwd }: FlagContext): string {
  const file = seccompFileOf(text)
  if (file === undefined) return text
  const path = resolve(cwd, file)
  const option = existsSync(path) ? seccompOptionOf(textOfFile(readFileSync(path), path, 'security-opt')) : undefined
  if (option === undefined) throw new InvalidArgumentError(`Expected a seccomp profile in JSON at ${path}.`)
  return option
}

/** Omits the driver's options, because they may hold a password. */
export function mountText(mount: Mount): string {
  const version = mount.type === 'files' && mount.digest !== undefined ? ` (${mount.digest.slice(7, 19)})` : ''
  return `${('source' in mount && mount.source) || mount.type}:${mount.target}${mount.readOnly ? ':ro' : ''}${version}`
}

/** A part in double quotes may hold commas, as in `"volume-opt=o=addr=nas,rw"`. */
function fieldsIn(text: string, keys: Keys): Fields {
  let fields: Fields = {}
  for (const [match, part = match] of text.matchAll(/"([^"]*)"|[^,]+/g)) {
    const [key, value] = part.includes('=') ? pairOf(part) : [part, '']
    if (!Object.hasOwn(keys, key)) throw new InvalidArgumentError(`Unknown key ${key}; expected ${Object.keys(keys).join(', ')}.`)
    fields = { ...fields, ...keys[key]?.(value, fields) }
  }
  return fields
}

function rateIn(text: string): Fields {
  const rate = parseRate(text)
  if (rate === undefined)
    throw new InvalidArgumentError(`Expected rate-limit to be ${expectedRate}. A burst goes in rate-limit-burst.`)
  return { ...rate }
}

function isOn(text: string): boolean {
  if (!['', 'true', '1', 'false', '0'].includes(text)) throw new InvalidArgumentError(`Expected true or false, got ${text}.`)
  return text !== 'false' && text !== '0'
}
