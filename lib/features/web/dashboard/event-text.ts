/** Turns events into sentences for the dashboard, and finds the message in a crashed task's output. Runs in the browser. */
import { jsonLine } from '../../../model/tasks/log-text.js'
import type { EventRow, StatusTone } from './protocol.js'

/** The words before and after the name of the event's object, which the page shows as a link. */
export type EventSentence = readonly [before: string, name: string, after: string]

/**
 * By kind and action. `@` stands for the name, and `%` for the detail. Without `%`, the detail follows a
 * colon. An action that is not listed reads as "Secret db was created".
 */
const sentences: Readonly<Record<string, string>> = {
  'service scaled': 'Service @ was scaled from %',
  'service autoscaled': 'Service @ was autoscaled from %',
  'service limited': 'Autoscaling of @ is limited',
  'service lacks-nodes': 'Service @ needs more nodes',
  'service has-nodes': 'Service @ no longer needs more nodes',
  'service rebalancing': 'Service @ is being rebalanced',
  'service rebalance-stopped': 'Rebalancing of @ stopped',
  'service certificate-failing': 'A certificate of @ cannot be obtained',
  'service certificate-expiring': 'A certificate of @ expires soon',
  'service certificate-expired': 'A certificate of @ has expired',
  'rollout updating': 'Service @ began updating to %',
  'rollout paused': 'The update of @ was paused at %',
  'rollout completed': 'Service @ finished updating to %',
  'rollout rolling-back': 'Service @ began a rollback from %',
  'rollout rolled-back': 'Service @ finished its rollback from %',
  'rollout canary': 'Service @ runs a canary of %',
  'rollout promoted': 'The canary of @ was promoted to %',
  'job started': 'Job @ started its run %',
  'job succeeded': 'Job @ succeeded',
  'job failed': 'Job @ failed',
  'job skipped': 'Job @ skipped its run at %',
  'task failed': 'Task @ failed %',
  'task rejected': 'Task @ could not start %',
  'task moved': 'Task @ moved %',
  'task ready': 'Task @ became ready %',
  'task unready': 'Task @ stopped being ready %',
  'task files-kept': 'The files that @ changed were kept',
  'task unbound': 'Task @ got a data warning',
  'volume begun': 'A transfer of volume @ began',
  'volume failed': 'A transfer of volume @ failed',
  'volume cancelled': 'A transfer of volume @ was cancelled',
  'volume copied': 'A snapshot of volume @ was taken',
  'volume uncopied': 'A snapshot of volume @ failed',
  'node joined': 'Node @ joined as a %',
  'node lost': 'Node @ went down',
  'node left': 'Node @ was stopped',
  'node found': 'Node @ is back',
  'node promoted': 'Node @ was promoted to manager',
  'node demoted': 'Node @ was demoted to worker',
  'leader elected': 'Manager @ was elected leader for %',
  'leader failed-over': 'Manager @ took over after a leader failure',
  'cluster rotated': 'Cluster @ got a new %',
}

/** By kind, action and detail, for events whose detail is all that happened. */
const wholeSentences: Readonly<Record<string, readonly [sentence: string, tone?: StatusTone]>> = {
  'node left stopped': ['Node @ was stopped'],
  'node updated availability active': ['Node @ was activated'],
  'node updated availability drain': ['Node @ began draining'],
  'node updated availability pause': ['Node @ was paused'],
  'node updated becoming manager': ['Node @ is becoming a manager'],
  'node updated becoming worker': ['Node @ is becoming a worker'],
  'node updated host is shutting down': ['The host of node @ is shutting down', 'warn'],
  'node updated disk stalled': ['The disk of node @ stalled', 'bad'],
  'node updated disk recovered': ['The disk of node @ recovered'],
}

const badAction = /^(?:failed|rejected|lost|uncopied|rolling-back|rolled-back|certificate-(?:failing|expired))$/
const warningAction =
  /^(?:lacks-nodes|limited|paused|unready|unbound|evicted|skipped|failed-over|rebalance-stopped|certificate-expiring)$/

export function sentenceOf({ kind, action, name, detail }: EventRow): EventSentence {
  const noun = kind.charAt(0).toUpperCase() + kind.slice(1)
  const [whole] = wholeSentences[`${kind} ${action} ${detail}`] ?? []
  const template = whole ?? sentences[`${kind} ${action}`] ?? `${noun} @ was ${action.replaceAll('-', ' ')}`
  const [before = '', predicate = ''] = template.split('@')
  const verb = predicate.replace(' %', '')
  // The cluster sums up a mass failure as `web.*`, with a detail such as "997 more".
  if (kind === 'task' && name.endsWith('.*'))
    return [`${detail} ${detail === '1 more' ? 'task' : 'tasks'} of `, name.slice(0, -2), verb]
  if (detail === '' || whole !== undefined) return [before, name, verb]
  // A task that never had a node has only a reason as its detail.
  const isInline = verb !== predicate && (kind !== 'task' || /^(?:on|from) /.test(detail))
  return [before, name, `${verb}${isInline ? '' : ':'} ${detail}`]
}

export function toneOfEvent({ kind, action, detail }: EventRow): StatusTone {
  const [, tone = 'busy'] = wholeSentences[`${kind} ${action} ${detail}`] ?? []
  return badAction.test(action) ? 'bad' : warningAction.test(action) ? 'warn' : tone
}

/** Stack frames, the brackets around an error's fields, and what Node.js and Go print after a trace. */
const traceLine = /^(?:\s|$|[}\]^]|Node\.js v\d|exit status \d|goroutine \d+ )/
const errorLine = /(?:error|exception)\b.*:|^(?:panic|fatal)\b/i

/** The last line that names an error, or else the last line outside a stack trace. */
export function crashMessageOf(lines: readonly string[]): string | undefined {
  const candidates = lines.filter((line) => !traceLine.test(line))
  const line = candidates.findLast((each) => errorLine.test(each)) ?? candidates.at(-1)
  return line && (jsonLine(line)?.message || line)
}
