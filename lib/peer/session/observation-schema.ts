import * as v from 'valibot'
import { gapReasonMax } from '../../protocol/contract/peers/session.js'

const age = v.pipe(v.number(), v.finite(), v.minValue(0))
const gap = v.object({
  tasks: v.array(v.pipe(v.string(), v.maxLength(255))),
  beganAgoMs: age,
  endedAgoMs: v.exactOptional(age),
  why: v.pipe(v.string(), v.maxLength(gapReasonMax)),
})

/** The optional `Observation` of a heartbeat. */
export const observationSchema = v.exactOptional(v.object({ lagMs: age, gaps: v.array(gap) }))
