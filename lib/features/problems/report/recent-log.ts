/** Keeps a peer's last log entries for bug reports. Only allow-listed parts are stored, so nothing else can leave the peer. */

import { constants } from 'node:os'
import type { Clock } from '../../../base/clock.js'
import type { Logger } from '../../../base/logger.js'
import { type PeerReport, peerLogLimits } from '../../../protocol/contract/insight/bug-report.js'
import { logPhrases } from './log-phrases.js'

type Entry = PeerReport['log'][number]

const withheld = '(withheld)'
/** The fields that hold the names or ids of the cluster's objects, or skein's own codes. */
const nameFields = new Set(
  'address driver duty keeper machine missing namespace node nodes queue role service steps task'.split(' '),
)

export class RecentLog {
  /** Records each entry above the debug level, and passes all entries on unchanged. */
  readonly logger: Logger
  readonly #entries: Entry[] = []

  constructor(next: Logger, clock: Pick<Clock, 'wallMs'>) {
    const to =
      (level: Entry['level']) =>
      (o: object, msg: string): void => {
        this.#add({ at: new Date(clock.wallMs()), level, phrase: phraseOf(msg), fields: fieldsOf(o), count: 1 })
        next[level](o, msg)
      }
    this.logger = { debug: (o, msg) => next.debug(o, msg), info: to('info'), warn: to('warn'), error: to('error') }
  }

  /** Oldest first. */
  entries(): Entry[] {
    return [...this.#entries]
  }

  /** Repeats share an entry, so that a lasting fault does not push out its cause. */
  #add(entry: Entry): void {
    const last = this.#entries.at(-1)
    const isRepeat = last !== undefined && keyOf(last) === keyOf(entry)
    if (isRepeat) this.#entries.splice(-1, 1, { ...entry, count: last.count + 1 })
    else if (this.#entries.push(entry) > peerLogLimits.lines) this.#entries.shift()
  }
}

function keyOf({ level, phrase, fields }: Entry): string {
  return JSON.stringify([level, phrase, fields], (_, value: unknown) => (typeof value === 'number' ? 0 : value))
}

/** The list is sorted, so the last match is the longest. */
function phraseOf(message: string): string {
  return logPhrases.findLast((phrase) => message.startsWith(phrase)) ?? withheld
}

function fieldsOf(o: object): Entry['fields'] {
  return Object.fromEntries(
    Object.entries(o).flatMap(([name, value]) => (value === undefined ? [] : [[name, redact(name, value)]])),
  )
}

function redact(name: string, value: unknown): Entry['fields'][string] {
  if (typeof value === 'boolean' || (typeof value === 'number' && Number.isFinite(value))) return value
  const joined = [value]
    .flat()
    .filter((each) => typeof each === 'string')
    .join(', ')
  if (nameFields.has(name)) return joined.slice(0, peerLogLimits.textChars).toWellFormed()
  const errno = joined.match(/\bE[A-Z]+\b/g)?.find((word) => Object.hasOwn(constants.errno, word))
  return errno === undefined ? withheld : `${errno} ${withheld}`
}
