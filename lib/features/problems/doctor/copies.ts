/** Names the stored images and files that lack copies, and the scheduled copies that failed. These are warnings, because the restart of a peer may be the cure. */

import { isOneOf, isSkeinError, messageOf } from '../../../base/errors.js'
import { qualifiedName } from '../../../model/tenants/namespace.js'
import type { Call } from '../../../protocol/contract/call.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import type { BlobReport } from '../../../protocol/contract/data/blobs.js'
import type { VolumeTransfers } from '../../../protocol/contract/data/transfers.js'
import type { Finding } from '../../../protocol/contract/insight/doctor.js'

const kinds = [
  ['lost', 'no node that is up holds', 'bring back the nodes that are down, or deploy or push again'],
  ['single', 'only one node holds', "a second copy should follow soon; if not, the leader's log says why"],
] as const

/** Each costs a line. */
const failuresMax = 5

export function findFailedCopies(cluster: Pick<VolumeTransfers, 'transfers'>, call: Call): Promise<readonly Finding[]> {
  return checked(async () => {
    const failed = (await cluster.transfers(call)).items.filter(({ isScheduled, phase }) => isScheduled && phase === 'failed')
    const named = failed.slice(0, failuresMax).map((copy) => {
      const names = copy.volumes.map((name) => qualifiedName(copy, name)).join(', ')
      return warning(
        `the last scheduled copy of ${names} has failed: ${copy.reason}`,
        'mend that; skein volume copies shows the age of the others',
      )
    })
    const more = failed.length - named.length
    return more === 0 ? named : [...named, warning(`${more} more have failed`, 'see skein volume transfers --all-namespaces')]
  })
}

/** Copies that are overdue, and a schedule of off-site backups that has failed, is overdue or is paused. */
export function findMissedSchedules(cluster: Pick<Cluster, 'problems'>, call: Call): Promise<readonly Finding[]> {
  return checked(async () => {
    const { items } = await cluster.problems(call)
    const overdue = items.filter(({ kind, id }) => kind === 'copies' && id.endsWith('/overdue')).slice(0, failuresMax)
    return [...overdue, ...items.filter(({ kind }) => kind === 'backup')].map(({ kind, title, detail, remedy }) => ({
      ...warning(`${title.charAt(0).toLowerCase()}${title.slice(1)}: ${detail}`, remedy),
      check: kind === 'backup' ? 'backups' : 'copies',
    }))
  })
}

export function findCopies(cluster: { checkBlobs(o: Call): Promise<BlobReport> }, call: Call): Promise<readonly Finding[]> {
  return checked(async () => {
    const report = await cluster.checkBlobs(call)
    return kinds.flatMap(([kind, words, remedy]) => {
      const { count, first } = report[kind]
      const more = count > first.length ? ` and ${count - first.length} more` : ''
      return count === 0 ? [] : warning(`${words} ${first.join(', ')}${more}`, remedy)
    })
  })
}

export function findUnsaved(backups: Pick<Cluster['backups'], 'status'>, call: Call): Promise<readonly Finding[]> {
  return checked(async () => {
    const { schedule, unsaved = [] } = await backups.status(call)
    const more = unsaved.length > failuresMax ? ` and ${unsaved.length - failuresMax} more` : ''
    const remedy = schedule ? 'see skein backups schedule' : 'set one up with skein backups schedule URL'
    const text = `no off-site backup holds ${unsaved.slice(0, failuresMax).join(', ')}${more}`
    return unsaved.length === 0 ? [] : [{ ...warning(text, remedy), check: 'backups' }]
  }, 'backups')
}

async function checked(find: () => Promise<readonly Finding[]>, check: Finding['check'] = 'copies'): Promise<readonly Finding[]> {
  try {
    return await find()
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_ABORTED')) throw error
    // Earlier releases store no blobs, and a worker may not ask about other namespaces.
    if (isOneOf(error, ['ERR_SKEIN_UNKNOWN_METHOD', 'ERR_SKEIN_FORBIDDEN'])) return []
    return [{ ...warning(`not checked: ${messageOf(error)}`, 'ask again'), check, unknown: true }]
  }
}

function warning(text: string, remedy: string): Finding {
  return { check: 'copies', state: 'watch', text, remedy }
}
