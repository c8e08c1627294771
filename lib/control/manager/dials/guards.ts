/**
 * Rejects promotions, demotions and removals that network problems would make dangerous. A dial is a test connection from one
 * node to another. Failed dials are repeated before a rejection, so a repair takes effect at once.
 */
import { SkeinError } from '../../../base/errors.js'
import { describeCut, dialRemedy } from '../../../model/nodes/dials.js'
import type { Node } from '../../../model/nodes/node.js'
import { type LoadSignals, overloadRemedy } from '../../../model/nodes/overload.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { DialSurvey } from './survey.js'

interface GuardDeps {
  readonly survey: DialSurvey
  load(node: string): LoadSignals | undefined
}

/**
 * Checks that a node accepts connections, as a manager must.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION
 */
export async function checkDiallable(deps: GuardDeps, node: Node): Promise<void> {
  const { survey } = deps
  const last = survey.book.dialOf(node.id)
  if (node.role === 'manager' || (last !== undefined && last.fault === undefined)) return
  await survey.runRound(node.id)
  const fault = survey.book.dialOf(node.id)?.fault
  if (fault === undefined) return
  const message = `node ${node.name} is unreachable (${fault}), and a manager must accept connections: ${hintFor(deps, [node])}`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'node cannot be dialled', reason: 'node-unavailable' })
}

/**
 * Checks that enough of the other voters can reach each other to keep a quorum without this node.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION
 */
export async function checkOthersLinked(deps: GuardDeps, view: StoreView, { id, name }: Node): Promise<void> {
  const { survey } = deps
  // A fatal cut is a pair of voters that cannot reach each other, and would break the quorum once this node is gone.
  await Promise.all([...new Set(survey.fatalCuts(id).flat())].map((each) => survey.runRound(each)))
  const cut = survey.fatalCuts(id)
  if (cut.length === 0) return
  const hint = hintFor(
    deps,
    [...new Set(cut.flat())].flatMap((each) => view.node(each) ?? []),
  )
  const message = `without manager ${name} the quorum would be lost: ${describeCut(cut, (each) => view.node(each)?.name ?? each)}; ${hint}`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'quorum', reason: 'quorum-at-risk' })
}

function hintFor(deps: GuardDeps, nodes: readonly Node[]): string {
  return overloadRemedy(nodes.map(({ id, name }) => ({ name, load: deps.load(id) }))) ?? dialRemedy(nodes)
}
