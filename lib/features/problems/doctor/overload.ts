/**
 * The check of `skein doctor` for lagging nodes and frequent elections. These are only warnings, because stopping a peer may be
 * the fix. Pure.
 */

import { describeLag, isLagging, lagRemedy } from '../../../model/nodes/overload.js'
import type { Finding } from '../../../protocol/contract/insight/doctor.js'
import type { Problem } from '../../../protocol/contract/insight/problems.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import { checkWarning, listedWarning, nodeNames } from './findings.js'

/** Nodes with the same remedy share a line. */
export function findOverload(nodes: readonly Node[], problems: readonly Problem[]): readonly Finding[] {
  const lagging = nodes.filter(({ load }) => isLagging(load))
  const loads = [...new Set(lagging.map(({ load }) => lagRemedy(load)))].map((remedy) => {
    const alike = lagging.filter(({ load }) => lagRemedy(load) === remedy)
    return checkWarning('load', { code: 'limit-exceeded', nodes: nodeNames(alike), details: alike.map(describeLag) }, remedy)
  })
  return [...loads, ...problems.filter(({ id }) => id === 'elections').map((problem) => listedWarning('elections', problem))]
}
