/**
 * Encodes a run of the Raft lab (an interactive teaching page) as a URL fragment, such as
 * `#seed=1&servers=3&script=0:timeout:1,500:crash:1&at=600`. The simulation is deterministic, so the settings and the script of
 * `TIME_MS:VERB:ARGS` actions reproduce it exactly.
 */
import { type RaftRule, ruleNames } from './rules.js'

export const stepMs = 10
export const serversMin = 3
export const serversMax = 9
/** Going back replays the run from its start. These two limits keep a replay quick. */
export const runMaxMs = 120_000
export const actionsMax = 500
/** Enough for a script with `actionsMax` of the longest actions. */
const linkCharactersMax = 65_536
/** The form of a lesson's or a challenge's id. */
export const idForm = /^[a-z0-9][a-z0-9-]{0,39}$/

export const linkFields = ['seed', 'servers', 'script', 'prevote', 'checkquorum', 'off', 'at', 'lesson', 'challenge', 'present']

/** How many numbers follow each verb. They name servers, except that `drop`, `delay` and `double` take a message's number. */
const argumentCounts = {
  crash: 1,
  restart: 1,
  pause: 1,
  resume: 1,
  wipe: 1,
  slow: 1,
  fast: 1,
  timeout: 1,
  propose: 1,
  read: 1,
  snapshot: 1,
  transfer: 1,
  add: 0,
  promote: 1,
  remove: 1,
  cut: 2,
  block: 2,
  mend: 2,
  split: 'some',
  join: 'some',
  heal: 0,
  drop: 1,
  delay: 1,
  double: 1,
  hold: 0,
  release: 0,
} as const

export type ScriptVerb = keyof typeof argumentCounts

export const scriptVerbs = Object.keys(argumentCounts) as readonly ScriptVerb[]

export interface LabAction {
  readonly atMs: number
  readonly verb: ScriptVerb
  readonly args: readonly number[]
}

export interface LabSettings {
  readonly seed: number
  readonly servers: number
  readonly preVote: boolean
  readonly checkQuorum: boolean
  /** The rules that are switched off. */
  readonly off: readonly RaftRule[]
}

export interface LabLink extends LabSettings {
  /** Sorted by time. */
  readonly script: readonly LabAction[]
  readonly atMs: number
  /** The id of the lesson to show beside the run. Empty in free play. */
  readonly lesson: string
  /** The id of the challenge that the run attempts, or empty. */
  readonly challenge: string
  readonly isPresenting: boolean
}

/** The part of an address from `#`. A text without `#` is taken to be that part. */
export function fragmentOf(address: string): string {
  return address.slice(Math.max(0, address.indexOf('#'))).trim()
}

export function fieldsOf(fragment: string): URLSearchParams {
  return new URLSearchParams(fragment.replace(/^#/, ''))
}

/** @throws {RangeError} naming the part of the link that is wrong */
export function parseLink(fragment: string): LabLink {
  if (fragment.length > linkCharactersMax)
    throw new RangeError(`link: expected at most ${linkCharactersMax} characters, got ${fragment.length}`)
  const fields = fieldsOf(fragment)
  const parts = (fields.get('script') ?? '').split(',').filter((word) => word !== '')
  if (parts.length > actionsMax) throw new RangeError(`script: expected at most ${actionsMax} actions, got ${parts.length}`)
  return {
    seed: integer('seed', fields.get('seed') ?? '1', 0, 2 ** 32 - 1),
    servers: integer('servers', fields.get('servers') ?? '5', serversMin, serversMax),
    preVote: integer('prevote', fields.get('prevote') ?? '0', 0, 1) === 1,
    checkQuorum: integer('checkquorum', fields.get('checkquorum') ?? '0', 0, 1) === 1,
    off: parseRules(fields.get('off') ?? ''),
    script: parts.map(parseAction).sort((a, b) => a.atMs - b.atMs),
    atMs: time('at', fields.get('at') ?? '0'),
    lesson: id('lesson', fields.get('lesson') ?? ''),
    challenge: id('challenge', fields.get('challenge') ?? ''),
    isPresenting: integer('present', fields.get('present') ?? '0', 0, 1) === 1,
  }
}

export function formatLink(link: LabLink): string {
  const { seed, servers, ...settings } = settingFields(link)
  const numbers = Object.entries({ ...settings, at: `${link.atMs}` }).filter(([, value]) => value !== '0')
  const view = Object.entries({ lesson: link.lesson, challenge: link.challenge, present: link.isPresenting ? '1' : '' })
  const rest = [...numbers, ...view].map(([name, value]) => (value === '' ? '' : `&${name}=${value}`))
  return `#seed=${seed}&servers=${servers}&script=${formatScript(link.script)}${rest.join('')}`
}

/** The settings as a link spells them. */
export function settingFields({ seed, servers, preVote, checkQuorum, off }: LabSettings): Record<string, string> {
  const [prevote, checkquorum] = [preVote ? '1' : '0', checkQuorum ? '1' : '0']
  return { seed: `${seed}`, servers: `${servers}`, prevote, checkquorum, off: off.join() }
}

export function formatScript(script: readonly LabAction[]): string {
  return script.map(({ atMs, verb, args }) => [atMs, verb, ...args].join(':')).join()
}

export function formatLabSeconds(ms: number): string {
  return `${(ms / 1000).toFixed(2)} s`
}

function parseAction(word: string): LabAction {
  const [at = '', verb = '', ...args] = word.split(':')
  const where = `script, "${word.slice(0, 40)}"`
  if (!Object.hasOwn(argumentCounts, verb))
    throw new RangeError(`${where}: expected TIME:VERB with one of ${scriptVerbs.join(', ')}`)
  const count = argumentCounts[verb as ScriptVerb]
  const fits = count === 'some' ? args.length >= 1 && args.length <= serversMax : args.length === count
  if (!fits) throw new RangeError(`${where}: ${verb} takes ${count === 'some' ? `1 to ${serversMax}` : count} number(s)`)
  return { atMs: time(where, at), verb: verb as ScriptVerb, args: args.map((arg) => integer(where, arg, 1, 9_999_999)) }
}

function parseRules(text: string): RaftRule[] {
  const parts = text.split(',').filter((word) => word !== '')
  const unknown = parts.find((word) => !ruleNames.includes(word as RaftRule))
  if (unknown !== undefined) throw new RangeError(`off: expected some of ${ruleNames.join(', ')}, got "${unknown.slice(0, 40)}"`)
  return ruleNames.filter((rule) => parts.includes(rule))
}

function id(where: string, text: string): string {
  if (text === '' || idForm.test(text)) return text
  throw new RangeError(`${where}: expected lower-case letters, digits and hyphens, got "${text.slice(0, 40)}"`)
}

function time(where: string, text: string): number {
  return Math.ceil(integer(where, text, 0, runMaxMs) / stepMs) * stepMs
}

function integer(where: string, text: string, min: number, max: number): number {
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text)
  throw new RangeError(`${where}: expected an integer from ${min} to ${max}, got "${text.slice(0, 40)}"`)
}
