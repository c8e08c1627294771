/** A run as the fragment of a link, such as `#seed=1&servers=3&script=0:timeout:1,500:crash:1&at=600`. */

export const stepMs = 10
export const serversMin = 3
export const serversMax = 9
/** Going back replays the run from its start. These two limits keep a replay quick. */
export const runMaxMs = 120_000
export const actionsMax = 500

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
  heal: 0,
  drop: 1,
  delay: 1,
  double: 1,
  hold: 0,
  release: 0,
} as const

export type Verb = keyof typeof argumentCounts

export interface Action {
  readonly atMs: number
  readonly verb: Verb
  readonly args: readonly number[]
}

export interface Settings {
  readonly seed: number
  readonly servers: number
  readonly preVote: boolean
  readonly checkQuorum: boolean
}

export interface Link extends Settings {
  /** Sorted by time. */
  readonly script: readonly Action[]
  readonly atMs: number
  /** The lesson to show beside the run, from 1. Zero in free play. */
  readonly lesson: number
}

/** @throws {RangeError} naming the part of the link that is wrong */
export function parseLink(fragment: string): Link {
  const fields = new URLSearchParams(fragment.replace(/^#/, ''))
  const words = (fields.get('script') ?? '').split(',').filter((word) => word !== '')
  if (words.length > actionsMax) throw new RangeError(`script: expected at most ${actionsMax} actions, got ${words.length}`)
  return {
    seed: integer('seed', fields.get('seed') ?? '1', 0, 2 ** 32 - 1),
    servers: integer('servers', fields.get('servers') ?? '5', serversMin, serversMax),
    preVote: integer('prevote', fields.get('prevote') ?? '0', 0, 1) === 1,
    checkQuorum: integer('checkquorum', fields.get('checkquorum') ?? '0', 0, 1) === 1,
    script: words.map(parseAction).sort((a, b) => a.atMs - b.atMs),
    atMs: time('at', fields.get('at') ?? '0'),
    lesson: integer('lesson', fields.get('lesson') ?? '0', 0, 10),
  }
}

export function formatLink(link: Link): string {
  const script = link.script.map(({ atMs, verb, args }) => [atMs, verb, ...args].join(':')).join(',')
  const optional = { prevote: Number(link.preVote), checkquorum: Number(link.checkQuorum), at: link.atMs, lesson: link.lesson }
  const rest = Object.entries(optional).map(([name, value]) => (value === 0 ? '' : `&${name}=${value}`))
  return `#seed=${link.seed}&servers=${link.servers}&script=${script}${rest.join('')}`
}

function parseAction(word: string): Action {
  const [at = '', verb = '', ...args] = word.split(':')
  const where = `script, "${word.slice(0, 40)}"`
  if (!Object.hasOwn(argumentCounts, verb))
    throw new RangeError(`${where}: expected TIME:VERB with one of ${Object.keys(argumentCounts).join(', ')}`)
  const count = argumentCounts[verb as Verb]
  const fits = count === 'some' ? args.length >= 1 && args.length <= serversMax : args.length === count
  if (!fits) throw new RangeError(`${where}: ${verb} takes ${count === 'some' ? `1 to ${serversMax}` : count} number(s)`)
  return { atMs: time(where, at), verb: verb as Verb, args: args.map((arg) => integer(where, arg, 1, 9_999_999)) }
}

function time(where: string, text: string): number {
  return Math.ceil(integer(where, text, 0, runMaxMs) / stepMs) * stepMs
}

function integer(where: string, text: string, min: number, max: number): number {
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text)
  throw new RangeError(`${where}: expected an integer from ${min} to ${max}, got "${text.slice(0, 40)}"`)
}
