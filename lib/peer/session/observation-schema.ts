import * as v from 'valibot'
import { gapReasonMax } from '../../protocol/contract/peers/session.js'

const age = v.pipe(v.number(), v.finite(), v.minValue(0))
const gap = v.object({
  tasks: v.array(v.pipe(v.string(), v.maxLength(255))),
  beganAgoMs: age,
  endedAgoMs: v.exactOptional(age),
  why: v.pipe(v.string(), v.maxLength(gapReasonMax)),
})

/**
 * Validates the optional `ObservationReport` in a worker's heartbeat, which tells the leader how reliable the worker's task
 * states are. `lagMs` is the age of the last ping that its drivers responded to. A gap is a period in which it could not observe
 * some tasks.
 */
export const observationSchema = v.exactOptional(v.object({ lagMs: age, gaps: v.array(gap) }))
