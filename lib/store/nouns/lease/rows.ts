/** The stored forms of leases, claims and duties, and the readers of their operations. */
import { type Claim, claimKinds, type DutyRecord, type Lease, type Run, runOutcomes, type Span } from '../../../model/lease.js'
import { boolean, natural, number, object, oneOf, optional, string } from '../../../wire/decode.js'
import { count, fields, list, openFields, plain, text } from '../../forms.js'

const kind = oneOf(...claimKinds)
const time = plain(number)
const run = openFields<Run>({ ticket: text, node: text, fence: count, startedMs: time, outcome: plain(oneOf(...runOutcomes)) })
const span = fields<Span>({ fromMs: time, toMs: time })
const timetable = object({ expression: string, timezone: string, missed: oneOf('skip', 'run-once') })

export const leaseForms = {
  lease: fields<Lease>({ id: text, node: text, epoch: count, address: text, ttlMs: count, fenceBase: count }),
  claim: openFields<Claim>({
    ticket: text,
    lease: text,
    name: text,
    kind: plain(kind),
    node: text,
    version: count,
    sinceMs: time,
  }),
  duty: openFields<DutyRecord>({ name: text, kind: plain(kind), sinceMs: time, runs: list(run), started: list(span) }),
}

export const leaseOpReaders = {
  'lease.open': object({ wallMs: number, nonce: string, node: string, epoch: natural, address: string, ttlMs: natural }),
  'lease.end': object({ wallMs: number, lease: string }),
  'claim.ask': object({
    wallMs: number,
    ticket: string,
    lease: string,
    name: string,
    kind,
    ifFree: boolean,
    timetable: optional(timetable),
  }),
  'claim.drop': object({ wallMs: number, ticket: string }),
  'run.start': object({ wallMs: number, ticket: string, forMs: natural }),
  'run.skip': object({ wallMs: number, ticket: string, fromMs: natural, toMs: natural, why: oneOf('busy', 'absent') }),
  'run.succeed': object({ wallMs: number, name: string, ticket: string, fence: natural }),
  'run.end': object({ wallMs: number, ticket: string, fence: natural, error: optional(string) }),
}
