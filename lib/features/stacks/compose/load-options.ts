/** Checks the variables and profiles that a program gives with a stack. */
import { invalidOption } from '../../../model/options.js'
import type { Environment } from './source/interpolate.js'

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, without the value, which may be a secret */
export function checkVariables(call: string, env: Environment = {}): Environment {
  if (!isRecord(env)) throw invalidOption('env', `${call}: env: expected an object of names and texts`, undefined)
  const [name] = Object.entries(env).find(([, value]) => value !== undefined && typeof value !== 'string') ?? []
  if (name !== undefined) throw invalidOption('env', `${call}: env.${name}: expected a text`, undefined)
  return env
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function withProfiles(call: string, env: Environment, profiles: readonly string[] | undefined): Environment {
  if (profiles === undefined) return env
  if (Array.isArray(profiles) && profiles.every((each) => typeof each === 'string'))
    return { ...env, COMPOSE_PROFILES: profiles.join(',') }
  throw invalidOption('profiles', `${call}: profiles: expected a list of names`, undefined)
}

/** False for a list or a Map, whose entries would silently be lost. */
export function isRecord(value: unknown): boolean {
  return typeof value === 'object' && value !== null && !(Symbol.iterator in value)
}
