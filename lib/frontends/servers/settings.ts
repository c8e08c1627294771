/**
 * Validates and edits the `skein up` flags and environment variables that `skein server` applies to all servers of a cluster.
 * Pure.
 */
import { resolvePeerOptions } from '../../peer/options.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import { sharedFlags } from './shared-flags.js'
import { systemdLiteral } from './unit.js'

/** Settings for every server. Those that are not named stay as they are. */
export interface ServerSettings {
  /** Flags of `skein up` without their dashes, such as `{ 'acme-email': 'you@example.com' }`. True sets a switch, and null removes a flag. */
  readonly flags?: Readonly<Record<string, string | readonly string[] | true | null>> | undefined
  /** The peer's environment, which may hold secrets. Null removes a variable. */
  readonly env?: Readonly<Record<string, string | null>> | undefined
}

export const letsEncrypt = 'https://acme-v02.api.letsencrypt.org/directory'
const switches = ['allow-privileged', 'allow-unisolated', 'trusted-network']
/** These variables belong to one server, and a change would lock its peer out. */
const ownVariables = ['SKEIN_JOIN', 'SKEIN_DIR', 'SKEIN_PASSPHRASE']
/** systemd reads lines of up to a megabyte. No setting needs nearly this much. */
const valueLengthMax = 4_096

/** No message repeats a value, which may be a secret. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkSettings({ flags = {}, env = {} }: ServerSettings): void {
  const invalid = (name: string, message: string) => invalidOption(name, `${name}: ${message}`, undefined)
  for (const name of Object.keys(flags))
    if (!sharedFlags.includes(name)) throw invalid(name, `expected one of the settings ${sharedFlags.join(', ')}`)
  for (const name of Object.keys(env))
    if (!/^[A-Za-z_]\w*$/.test(name) || ownVariables.includes(name))
      throw invalid('env', `expected the name of a variable, without a value, and none of ${ownVariables.join(', ')}`)
  for (const [name, input] of [...Object.entries(flags), ...Object.entries(env)]) {
    const isText = (value: unknown) =>
      typeof value === 'string' && value.length <= valueLengthMax && !/[\p{Cc}\p{Zl}\p{Zp}]/u.test(value)
    if (input !== null && !(switches.includes(name) ? input === true : [input].flat().every(isText)))
      throw invalid(
        name,
        switches.includes(name) ? 'expected true or null' : `expected one line of at most ${valueLengthMax} characters`,
      )
  }
}

/** Checks the flags that depend on each other, as the peer will. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkFlags(flags: readonly string[], env: Readonly<Record<string, string>>): void {
  const [directory, email, keyId] = ['directory', 'email', 'eab-kid'].map((name) => flagValue(flags, `acme-${name}`))
  const hmacKey = flagValue(flags, 'acme-eab-hmac-key') ?? env.SKEIN_ACME_EAB_HMAC_KEY ?? ''
  const acme = { directory: directory ?? '', email, ...(keyId !== undefined && { externalAccount: { keyId, hmacKey } }) }
  const [httpPort, httpsPort] = webPorts(flags)
  const trustedProxies = flagValues(flags, 'trusted-proxy').flatMap((list) => list.split(','))
  resolvePeerOptions({ httpPort, httpsPort, trustedProxies, ...(usesAcme(flags) && { acme }) }, '', () => 0)
}

/** Each flag with its value, as one or two arguments. */
function groupsOf(flags: readonly string[]): { name: string; value: string | undefined; args: string[] }[] {
  const groups = []
  for (let at = 0; at < flags.length; at++) {
    const [word = '', next] = flags.slice(at, at + 2)
    const [, name = '', inline] = /^--([^=]+)(?:=(.*))?$/s.exec(word) ?? []
    const takesNext = inline === undefined && name !== '' && next !== undefined && !/^(?:--|\$\w+$)/.test(next)
    groups.push(takesNext ? { name, value: flags[++at], args: [word, next] } : { name, value: inline, args: [word] })
  }
  return groups
}

function flagValues(flags: readonly string[], name: string): string[] {
  return groupsOf(flags).flatMap((group) => (group.name === name ? (group.value ?? '') : []))
}

export function flagValue(flags: readonly string[], name: string): string | undefined {
  return flagValues(flags, name).at(-1)
}

export function usesAcme(flags: readonly string[]): boolean {
  return flags.some((word) => word.startsWith('--acme-'))
}

/** The ports for HTTP and HTTPS. 0 stands for none. */
export function webPorts(flags: readonly string[]): [number, number] {
  return [Number(flagValue(flags, 'http-port') ?? 80), Number(flagValue(flags, 'https-port') ?? 443)]
}

/** Changes a unit's flags. Flags that already have their value keep their place, so that a second run changes nothing. */
export function changeFlags(flags: readonly string[], changes: NonNullable<ServerSettings['flags']>): readonly string[] {
  // Without `--acme-directory`, no other ACME flag is valid.
  const dropsAcme = changes['acme-directory'] === null
  let groups = groupsOf(flags).filter(({ name }) => !(dropsAcme && name.startsWith('acme-')))
  for (const [name, input] of Object.entries(changes)) {
    const values = input === null ? [] : [input].flat().map((value) => (value === true ? undefined : systemdLiteral(value)))
    const present = groups.filter((group) => group.name === name)
    if (present.length === values.length && present.every(({ value }, at) => value === values[at])) continue
    const argsOf = (value?: string) =>
      value === undefined ? [`--${name}`] : /^(?:-|;?$)/.test(value) ? [`--${name}=${value}`] : [`--${name}`, value]
    groups = [...groups.filter((group) => group.name !== name), ...values.map((value) => ({ name, value, args: argsOf(value) }))]
  }
  const changed = groups.flatMap(({ args }) => args)
  const lacksAuthority = typeof changes['acme-email'] === 'string' && flagValue(changed, 'acme-directory') === undefined
  return lacksAuthority ? [...changed, '--acme-directory', letsEncrypt] : changed
}

/** What a new server takes over from a member, whose flags are expanded. A secret moves from the flags to the environment. */
export function inheritedSettings(flags: readonly string[], env: Readonly<Record<string, string>>): Required<ServerSettings> {
  const pairs = sharedFlags.map((name) => [name, flagValues(flags, name)] as const).filter(([, values]) => values.length > 0)
  const hmacKey = flagValue(flags, 'acme-eab-hmac-key')
  const { SKEIN_JOIN: _join, SKEIN_DIR: _dir, PATH: _path, ...shared } = env
  return {
    flags: Object.fromEntries(pairs.map(([name, values]) => [name, switches.includes(name) || values])),
    env: { ...shared, ...(hmacKey !== undefined && { SKEIN_ACME_EAB_HMAC_KEY: hmacKey }) },
  }
}
