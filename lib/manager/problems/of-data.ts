/** Finds the problems of certificates, of volumes and their copies, and of stored images and files. Pure. */

import { listOf } from '../../model/host-measures.js'
import { namespaceOf } from '../../model/namespace.js'
import { ageText, coversNames, isActive, sharesName, type Transfer } from '../../model/transfer.js'
import { dataWords, shellName } from '../../model/volume.js'
import { overdueCopies, type Schedule, schedulesOf } from '../../orchestrator/volumes/schedules.js'
import { endsOf } from '../../orchestrator/volumes/work.js'
import { type BlobUse, blobUses, wordsOfUses } from '../../store/nouns/blob/queries.js'
import { activeTransferOf, copiesOf, newestGoodCopyOf, nodeOfSpare } from '../../store/nouns/transfer/queries.js'
import { homeOf, namespaceOfData } from '../../store/nouns/volume/queries.js'
import { liveHolders, shelvesOf, takersOf } from '../blobs/placement.js'
import { renewalMs } from '../http/certificates.js'
import { type Answer, closed, headOf, recovered, unknown } from './answer.js'
import { type Facts, type Found, joined, nodeProblemId, type ProblemId } from './facts.js'
import { endOfUnmeasured } from './of-disks.js'

/** The person who asked for a move or a restore has seen its failure, so it is listed only this long. */
const failedTransferMs = 600_000
/** A move may wait for weeks behind a manual canary. A wait for a sibling's restart is mostly over within this time. */
const heldTransferMs = 5_000
/** A second copy of a large image needs this long. */
const secondCopyMs = 120_000

export function* findCertificates({ view, certificates }: Facts): Generator<Found> {
  for (const certificate of certificates) {
    const { host, source, state, notAfter, problem: detail } = certificate
    if (detail === undefined) continue
    const service = view.serviceByName(certificate.service, certificate.namespace)?.id
    const words = state === 'expired' ? 'has expired' : state === 'expiring' ? 'expires soon' : 'cannot be obtained'
    yield {
      id: `certificate/${source}/${host}`,
      kind: 'certificate',
      severity: state === 'expired' || notAfter === undefined ? 'critical' : 'warning',
      title: `The certificate for ${host} ${words}`,
      detail,
      remedy: source === 'acme' ? `mend the cause, then run skein certificate renew ${host}` : 'name a new secret in the route',
      scope: namespaceOf(certificate),
      ...(service && { service }),
      sinceMs: state === 'expired' ? notAfter?.getTime() : undefined,
    }
  }
}

/** A new leader does not know that the last order failed. */
export function endOfCertificate({ certificates, wallMs }: Facts, subject: string): Answer {
  const [, host] = headOf(subject)
  const certificate = certificates.find((each) => each.host === host)
  if (certificate === undefined) return closed('no route uses it any more')
  const { state, source, pem } = certificate
  if (state === 'valid' && (source === 'secret' || renewalMs(pem) > wallMs)) return recovered
  return unknown('no new certificate has arrived')
}

export function* findTransfers(facts: Facts): Generator<Found> {
  const transfers = [...facts.view.transfers()]
  const schedules = schedulesOf(facts.view)
  const explained = new Set<string>()
  for (const transfer of transfers) {
    const isSuperseded = (later: Transfer): boolean =>
      later.startedAtMs > transfer.startedAtMs &&
      (transfer.kind === 'copy' ? coversNames : sharesName)(later, transfer) &&
      (transfer.kind === 'copy' ? later.kind === 'copy' && later.phase === 'done' : later.kind !== 'copy')
    const problem = ofTransfer(facts, transfer, schedules)
    if (problem === undefined || transfers.some(isSuperseded)) continue
    if (problem.kind === 'copies') for (const name of transfer.names) explained.add(name)
    yield problem
  }
  for (const [name, schedule] of overdueCopies(facts.view, facts.wallMs))
    if (!explained.has(name)) yield ofOverdue(facts, name, schedule)
}

function ofOverdue({ view, nowMs }: Facts, name: string, { service, node }: Schedule): Found {
  const transfer = activeTransferOf(view, [name])
  return {
    id: `copies/${name}/overdue`,
    kind: 'copies',
    severity: 'warning',
    title: `The scheduled copy of the ${dataWords(name)}${service.namespace ? ` in namespace ${service.namespace}` : ''} is overdue`,
    detail: joined(newestCopyWords(view, name, nowMs), transfer && `a ${transfer.kind} is under way`, transfer?.reason),
    remedy: transfer ? 'see skein volume transfers' : `run skein volume copy ${shellName(name)}`,
    scope: namespaceOf(service),
    service: service.id,
    causes: [nodeProblemId(node), `copies/${name}/away`],
  }
}

function newestCopyWords(view: Facts['view'], name: string, nowMs: number): string {
  const newest = newestGoodCopyOf(view, name)
  return newest === undefined ? 'there is no copy' : `the newest copy is ${ageText(nowMs - newest.atMs)} old`
}

function ofTransfer({ view, nowMs }: Facts, transfer: Transfer, schedules: readonly Schedule[]): Found | undefined {
  const { kind, phase, names, to, reason, phaseAtMs, scheduledAtMs } = transfer
  const [name = ''] = names
  const data = `${dataWords(name)}${transfer.namespace === undefined ? '' : ` in namespace ${transfer.namespace}`}`
  const common = { severity: 'warning', scope: namespaceOf(transfer), sinceMs: phaseAtMs, detail: reason } as const
  if (scheduledAtMs !== undefined) {
    const service = phase === 'failed' ? schedules.find((each) => coversNames(transfer, each))?.service : undefined
    if (service === undefined) return undefined
    return {
      ...common,
      id: `copies/${name}`,
      kind: 'copies',
      title: `The scheduled copy of the ${data} has failed`,
      detail: joined(reason, newestCopyWords(view, name, nowMs)),
      remedy: `mend that, then run skein volume copy ${shellName(name)}`,
      service: service.id,
    }
  }
  const volume = { ...common, id: `volume/${name}/${kind}`, kind: 'volume', remedy: 'see skein volume transfers' } as const
  if (phase === 'failed' && nowMs - phaseAtMs < failedTransferMs)
    return {
      ...volume,
      title: `The ${kind} of the ${data} to ${to.nodeName} has failed`,
      remedy: 'mend that, and repeat the command',
    }
  const absent = endsOf(transfer).filter(({ node }) => view.node(node)?.state === 'down')
  if (!isActive(transfer)) return undefined
  if (absent.length === 0) {
    const isHeld = phase === 'copying' && reason.startsWith('waits') && nowMs - phaseAtMs >= heldTransferMs
    if (!isHeld || !schedules.some((each) => sharesName(each, transfer))) return undefined
    return { ...volume, title: `The ${kind} of the ${data} to ${to.nodeName} waits, and holds up its scheduled copies` }
  }
  const causes = absent.map(({ node }) => nodeProblemId(node))
  return { ...volume, title: `The ${kind} of the ${data} to ${to.nodeName} waits`, sinceMs: undefined, causes }
}

function newestTransfer({ view }: Facts, name: string, kind: string): Transfer | undefined {
  const all = [...view.transfers()].filter((each) => each.kind === kind && each.names.includes(name))
  return all.sort((a, b) => a.startedAtMs - b.startedAtMs).at(-1)
}

export function endOfVolume(facts: Facts, subject: string): Answer {
  // The name of a directory has slashes too.
  const [, name = '', kind = ''] = /^(.*)\/(\w+)$/s.exec(subject) ?? []
  if (kind === 'unmeasured') return endOfUnmeasured(facts, name)
  const transfer = newestTransfer(facts, name, kind)
  if (transfer?.phase === 'done') return recovered
  if (transfer !== undefined && isActive(transfer)) return unknown(`a ${kind} is under way`)
  return closed(`the ${kind} was ${transfer?.phase === 'cancelled' ? 'cancelled' : 'not repeated'}`)
}

export function endOfCopies(facts: Facts, subject: string, sinceMs: number): Answer {
  const { view } = facts
  const name = view.volume(subject) ? subject : subject.replace(/\/(away|overdue)$/, '')
  if (homeOf(view, name) === undefined) return closed('the data was removed')
  if (subject === `${name}/away`) return copiesOf(view, name).length > 0 ? recovered : closed('its copies were removed')
  const copy = newestTransfer(facts, name, 'copy')
  const copiedAtMs = copy?.phase === 'done' ? copy.phaseAtMs : (newestGoodCopyOf(view, name)?.atMs ?? 0)
  if (copiedAtMs >= sinceMs) return recovered
  if (!schedulesOf(view).some(({ names }) => names.includes(name))) return closed('the data no longer has a schedule')
  if (copy === undefined || copy.phase === 'done') return closed('by the present schedule, no copy is due')
  return unknown('no copy has succeeded since', subject === name ? undefined : `copies/${name}`)
}

/** Finds data whose copies are all out of reach. */
export function* findVolumes({ view }: Facts): Generator<Found> {
  const copied = new Set([...view.spares()].flatMap(({ kind, names }) => (kind === 'copy' ? names : [])))
  for (const name of copied) {
    const [home, copies] = [homeOf(view, name), copiesOf(view, name)]
    const holders = copies.map((copy) => nodeOfSpare(view, copy))
    if (home === undefined || copies.length === 0 || holders.some((node) => node !== undefined && node.state !== 'down')) continue
    const scope = namespaceOfData(view, name)
    yield {
      id: `copies/${name}/away`,
      kind: 'copies',
      severity: 'warning',
      title: `No copy of the ${dataWords(name)} can be reached`,
      detail: `the copies are on ${listOf([...new Set(copies.map(({ nodeName }) => nodeName))])}`,
      remedy: `run skein volume copy ${shellName(name)}`,
      scope,
      causes: holders.flatMap((node) => (node === undefined ? [] : nodeProblemId(node.id))),
    }
  }
}

/** One entry for each namespace whose images and files are lost, and one for each with single copies. */
export function* findBlobs({ view }: Facts): Generator<Found> {
  if (view.blobCount() === 0) return
  const shelves = shelvesOf(view)
  const groups = new Map<ProblemId, { readonly isLost: boolean; readonly uses: [BlobUse, ...BlobUse[]] }>()
  for (const use of blobUses(view)) {
    const copies = liveHolders(view, use.blob).length
    if (copies > 1 || (copies === 1 && takersOf(view, use.blob, shelves).length === 0)) continue
    const id: ProblemId = `blobs/${namespaceOf(use.blob)}/${copies === 0 ? 'lost' : 'single'}`
    if (!groups.get(id)?.uses.push(use)) groups.set(id, { isLost: copies === 0, uses: [use] })
  }
  for (const [id, { isLost, uses }] of groups) {
    const { blob } = uses[0]
    const holders = new Set(uses.flatMap((each) => each.blob.holders))
    yield {
      id,
      kind: 'copies',
      severity: 'warning',
      title: `${isLost ? 'No node that is up holds' : 'Only one node holds'} some of the stored images and files`,
      detail: listOf(wordsOfUses(uses)),
      remedy: isLost
        ? 'bring back the nodes that are down, or deploy or push again'
        : "the leader's log says why no second copy follows",
      scope: namespaceOf(blob),
      graceMs: isLost ? 0 : secondCopyMs,
      causes: [...holders].filter((node) => view.node(node)?.state === 'down').map(nodeProblemId),
    }
  }
}

export function endOfBlobs({ view }: Facts, subject: string): Answer {
  const [namespace, lack] = headOf(subject)
  const copies = [...blobUses(view)].flatMap(({ blob }) =>
    namespaceOf(blob) === namespace ? liveHolders(view, blob).length : [],
  )
  if (copies.length === 0) return closed('nothing uses them any more')
  if (copies.includes(0)) return unknown('their node is down', `blobs/${namespace}/lost`)
  return lack === 'single' && copies.includes(1) ? closed('no other node can take a copy') : recovered
}
