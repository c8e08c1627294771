/** Translates to and from the errors of releases before 0.7.0, which have no reasons. Frozen: these are their texts, not ours. */
import type { OtherClusterReason, PortInUseReason, PreconditionReason } from '../../base/errors.js'

type Detail = Readonly<Record<string, unknown>>

/** The values of `detail.what` and what they mean, unless `byMessage` says otherwise. */
const whatsByReason: readonly (readonly [PreconditionReason, ...string[]])[] = [
  ['availability-at-risk', 'availability.minRunning'],
  ['backup-incomplete', 'incomplete run'],
  ['certificate-failed', 'certificate'],
  ['changed', 'digest', 'files', 'place', 'role'],
  ['commit-refused', 'commit'],
  ['credentials-rejected', 'login'],
  ['data-unavailable', 'blob', 'volume is being deleted', 'volume is missing'],
  ['engine-failed', 'engine'],
  ['held', 'held'],
  ['image-unavailable', 'image'],
  ['in-progress', 'root rotation', 'still votes', 'takeFrom'],
  ['in-use', 'config is used', 'image in use', 'namespace uses it', 'network is used', 'secret is used', 'volume is used'],
  ['misconfigured', 'expect', 'limiter', 'link', 'marker', 'routes', 'timers'],
  ['name-held', 'held name', 'name of a silent node'],
  ['no-rollback', 'no earlier release', 'no earlier version', 'rollback', 'rolled back already'],
  ['no-rollout', 'no canary', 'no rollout'],
  ['node-active', 'node is not down', 'node leads'],
  ['node-not-removed', 'not removed'],
  ['node-unavailable', 'node cannot be dialled', 'node is down', 'node listens nowhere'],
  [
    'not-applicable',
    'attempt is over',
    'autoscale',
    'hold',
    'job',
    'lock',
    'namespace is the default',
    'network is the default',
    'rebalance',
    'recover',
    'rehearsal',
    'rename',
    'transferLeadership',
  ],
  ['not-empty', 'directory is not empty', 'namespace is not empty'],
  ['quorum-at-risk', 'last manager', 'quorum'],
  ['result-lost', 'result'],
  ['starting', 'agent', 'cluster', 'founding', 'snapshot'],
  ['superseded', 'node is not drained', 'schedule'],
  ['task-access-failed', 'exec', 'stats'],
  ['task-not-running', 'task is not running'],
  ['transfer-failed', 'export'],
  ['transfer-refused', 'switch', 'volume is on several nodes'],
  ['unsupported', 'driver', 'engine version', 'runtime'],
  ['upgrade-required', 'level', 'release'],
  ['webhook-failed', 'webhook'],
  ['wrong-platform', 'platform'],
  ['wrong-value', 'counter', 'json', 'session'],
]

/** The values that had several meanings. The first match counts. A remembered refusal has an empty message, which matches none. */
const byMessage: readonly (readonly [what: string, RegExp, PreconditionReason])[] = [
  ['build', /^building /, 'build-failed'],
  ['build', /try again later$/, 'build-limit'],
  ['build', /build again$/, 'interrupted'],
  ['driver', /upgrade that node$/, 'upgrade-required'],
  ['driver', /has no /, 'unsupported'],
  ['machine', /has no query method/, 'unsupported'],
  ['machine', /the copy is not ready/, 'machine-not-ready'],
  ['machine', /was removed from the cluster|has a working copy|does not have it/, 'machine-unavailable'],
  ['transfer', /the data has changed meanwhile/, 'changed'],
  ['transfer', /was lost|no link leads|has ended the transfer/, 'interrupted'],
  ['volume is being transferred', /is under way/, 'in-progress'],
  ['volume is being transferred', /is half restored/, 'data-unavailable'],
]

/** Adds the fields that an older peer or a remembered refusal lacks, where they can be derived. */
export function upgradedDetail<T>(code: string, message: string, detail: T): T {
  if (typeof detail !== 'object' || detail === null || 'reason' in detail) return detail
  const reason = reasonOf(code, message, detail as Detail)
  if (reason === undefined) return detail
  const [, name, holder] = /^(?:secret|config|network) (\S+) is used by ([^;]+);/.exec(message) ?? []
  return { ...detail, reason, ...(name !== undefined && { name, holder }) }
}

/** The detail of a refused command as older managers store it. */
export function legacyDetail(code: string, detail: unknown): unknown {
  if (code !== 'ERR_SKEIN_PRECONDITION' && code !== 'ERR_SKEIN_PORT_IN_USE') return detail
  const { reason: _, ...rest } = detail as Detail
  return 'name' in rest ? { what: rest.what } : rest
}

/** Ends ERR_SKEIN_UNKNOWN_METHOD. Peers that relay the error look for this text, and would otherwise add it again. */
export const upgradeAdvice = 'that peer runs an older release of skein, so upgrade it and every manager'

export function hasUpgradeAdvice(message: string): boolean {
  return message.endsWith(upgradeAdvice)
}

/** The sender of a volume reports a failure only as the text `node: cause`. Any other failure is the receiver's own. */
export function withFailedNode(failure: string, receiver: string): string {
  return /^[-\w.]+: /.test(failure) ? failure : `${receiver}: ${failure}`
}

function reasonOf(
  code: string,
  message: string,
  { what, address, theirs }: Detail,
): PreconditionReason | PortInUseReason | OtherClusterReason | undefined {
  if (code === 'ERR_SKEIN_OTHER_CLUSTER') return theirs === 'unknown' ? 'unrecognized' : 'peer'
  if (code === 'ERR_SKEIN_PORT_IN_USE' && typeof address === 'string') return reasonOfAddress(address, message)
  if (code !== 'ERR_SKEIN_PRECONDITION' || typeof what !== 'string') return undefined
  return (
    byMessage.find(([its, form]) => its === what && form.test(message))?.[2] ??
    whatsByReason.find((row) => row.includes(what, 1))?.[0]
  )
}

function reasonOfAddress(address: string, message: string): PortInUseReason | undefined {
  if (/^all ports of |has no free port/.test(message)) return 'no-free-port'
  // Only the message tells an exhausted range from one that a namespace has.
  if (/^[-\d, ]+$/.test(address)) return message === '' ? undefined : 'port-taken'
  if (/(?:^|:)\d+\/(?:tcp|udp)$/.test(address)) return 'port-taken'
  return /^[^/]*:\d+$/.test(address) ? 'address-taken' : 'host-taken'
}
