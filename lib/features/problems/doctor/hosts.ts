/**
 * Turns the checks of each Docker host (permissions, firewall, name resolution) into findings of `skein doctor`. These are only
 * warnings, because they must not block an upgrade. Pure.
 */

import { listSome } from '../../../base/text/list-some.js'
import { hostReasonOf } from '../../../model/legacy-text/host.js'
import type { HostProblem } from '../../../model/nodes/host-problem.js'
import { overloadRemedy } from '../../../model/nodes/overload.js'
import type { Finding } from '../../../protocol/contract/insight/doctor.js'
import type { HostReport, Node } from '../../../protocol/contract/nodes.js'
import { findingOf, unknownIssue, watchIssue } from './findings.js'

const passedTexts = {
  rights: 'the engine, names and port 80 may be used',
  firewall: 'containers reach their node',
  names: 'they resolve in containers',
} as const

/** Hosts with the same problem share a line. Each remedy ends its line, so that a command can be copied. */
export function findHosts(reports: readonly HostReport[], known: readonly Node[] = []): readonly Finding[] {
  if (reports.length === 0) return []
  return (['rights', 'firewall', 'names'] as const).flatMap((check): readonly Finding[] => {
    const groups = new Map<string, HostProblem & { readonly nodes: string[] }>()
    for (const { node, nodeName, problems } of reports)
      for (const problem of problems.filter((each) => each.check === check)) {
        const probed = check === 'rights' ? [] : known.filter(({ id }) => id === node)
        const { text } = problem
        const remedy = overloadRemedy(probed) ?? problem.remedy
        const group = groups.get(`${text} ${remedy}`) ?? { ...problem, remedy, nodes: [] }
        groups.set(`${text} ${remedy}`, group)
        group.nodes.push(nodeName)
      }
    if (groups.size === 0)
      return [{ check, state: 'fine', text: `${passedTexts[check]} on ${listSome(reports.map(({ nodeName }) => nodeName))}` }]
    return [...groups.values()].map(({ text, reason: problem = hostReasonOf(text), remedy, nodes }) => {
      const makeIssue = problem.code === 'unchecked' ? unknownIssue : watchIssue
      return findingOf(check, '', [makeIssue({ code: 'host-problem', nodes, problem, text }, remedy)])
    })
  })
}
