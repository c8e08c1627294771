/** Reports managers that run short of memory, because of the cluster's data or of the app that embeds them. Pure. */

import { type FoundProblem, joinNonEmpty, type ProblemContext } from '../../control/manager/problem-context.js'
import {
  closedBecause,
  nodeOutcome,
  type ResolutionCheck,
  recovered,
  unknownBecause,
} from '../../control/manager/problem-outcome.js'
import {
  appHeapRatio,
  describeMemoryUse,
  mebibytes,
  memoryRemedy,
  memoryUse,
  moreMemoryAdvice,
  warningRatio,
} from '../../model/nodes/manager-memory.js'
import { footprintOf } from '../../protocol/store/footprint.js'

/** A refused write may be large, so the data stops a little below its limit. */
const fullRatio = 0.97
/** A problem resolves only below this part of its threshold, so that it does not flap. */
const resolvedShare = 0.9

export function* findShortMemory({ view, memory: managers, voterIds = [], isSilent }: ProblemContext): Generator<FoundProblem> {
  for (const node of view.managerNodes()) {
    const { id, name, raftId = 0 } = node
    const memory = managers?.of(node.id)
    if (memory === undefined || node.state === 'down' || isSilent(node)) continue
    const [use, isVoter] = [memoryUse(footprintOf(view), memory), voterIds.includes(raftId)]
    if (use.ratio >= warningRatio) {
      const isFull = isVoter && use.ratio >= fullRatio
      const isExcluded = !isVoter && managers?.fitOf(id) === 'too-small'
      const effect = isFull ? 'writes that add data are refused' : 'at the limit, writes that add data will be refused'
      yield {
        id: `dataMemory/${id}`,
        kind: 'host',
        severity: isFull ? 'critical' : 'warning',
        node: id,
        title: isFull || isExcluded ? `Manager ${name} has no memory for more data` : `Manager ${name} is running out of memory`,
        detail: joinNonEmpty(describeMemoryUse(name, use, memory), isVoter && effect, isExcluded && 'it gets no vote'),
        remedy: isExcluded ? `restart it with ${moreMemoryAdvice(use.of)}` : memoryRemedy(use),
      }
    }
    if (memory.otherHeapBytes >= appHeapRatio * memory.heapLimitBytes)
      yield {
        id: `appHeap/${id}`,
        kind: 'host',
        severity: 'warning',
        node: id,
        title: `The app on manager ${name} uses most of its heap`,
        detail: `it uses ${mebibytes(memory.otherHeapBytes)} of ${mebibytes(memory.heapLimitBytes)} besides the cluster's data, which may therefore take only ${mebibytes(memory.dataHeapBytesMax)}`,
        remedy: `look for a memory leak in the app, or restart it with ${moreMemoryAdvice('heap')}`,
      }
  }
}

export const endOfDataMemory: ResolutionCheck = (context, id) =>
  outcomeOf(context, id, (context.memory?.useOf(id)?.ratio ?? Number.NaN) / warningRatio)

export const endOfAppHeap: ResolutionCheck = (context, id) => {
  const memory = context.memory?.of(id)
  return outcomeOf(context, id, memory === undefined ? Number.NaN : memory.otherHeapBytes / memory.heapLimitBytes / appHeapRatio)
}

/** @param share The measure as a part of its threshold. NaN without a report. */
function outcomeOf(context: ProblemContext, id: string, share: number) {
  return nodeOutcome(context, id, ({ name, role }) => {
    if (role !== 'manager') return closedBecause(`${name} is no longer a manager`)
    if (Number.isNaN(share))
      return context.load(id) === undefined
        ? unknownBecause(`${name} has not reported its load`)
        : closedBecause(`${name} does not report its memory`)
    return share < resolvedShare ? recovered : unknownBecause('the memory is still close to its limit')
  })
}
