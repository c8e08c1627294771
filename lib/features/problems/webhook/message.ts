/** The body that the webhook receives. Slack, Mattermost and Google Chat show its `text`; programs read `events`. Pure. */

import { escapeControls } from '../../../base/text/escape-controls.js'
import { truncateText } from '../list.js'
import type { EpisodeChange } from './episodes.js'

export interface WebhookSender {
  /** The cluster's id. */
  readonly cluster: string
  /** The name of the manager that sends. */
  readonly manager: string
  readonly wallMs: number
}

/** Chat programs cut or refuse long messages. `events` has all changes. */
const linesMax = 10
const lineCharsMax = 380

export function messageOfChanges(changes: readonly EpisodeChange[], sender: WebhookSender): string {
  const more = changes.length > linesMax ? [`and ${changes.length - linesMax} more; see skein status`] : []
  const lines = [...changes.slice(0, linesMax).map(lineOf), ...more]
  return bodyOf(
    lines,
    changes.map((change) => eventOf(change, sender)),
    sender,
  )
}

export function testMessage(sender: WebhookSender): string {
  return bodyOf(['This is a test. Problems of this cluster will be reported here.'], [{ type: 'test' }], sender)
}

function bodyOf(lines: readonly string[], events: readonly object[], { cluster, manager, wallMs }: WebhookSender): string {
  const text = [...lines, `(skein cluster ${cluster}, from ${manager})`].map(escapeForChat).join('\n')
  return JSON.stringify({ text, cluster, manager, sentAt: new Date(wallMs), events })
}

function lineOf(change: EpisodeChange): string {
  if (change.type === 'ended')
    return change.reason === undefined
      ? `✅ Ended: ${change.notice.title}`
      : `⚪ Closed: ${change.notice.title} (${change.reason})`
  const { severity, title, detail, remedy } = change.problem
  const head = `${severity === 'critical' ? '🔴 Critical' : '🟡 Warning'}: ${title}${detail && `: ${detail}`}`
  return `${truncateText(head, lineCharsMax - Math.min(remedy.length, lineCharsMax / 2))} → ${truncateText(remedy, lineCharsMax / 2)}`
}

function eventOf(change: EpisodeChange, { wallMs }: WebhookSender): object {
  if (change.type === 'began') return change
  const { sinceMs, ...problem } = change.notice
  return {
    type: 'ended',
    problem: { ...problem, since: new Date(sinceMs) },
    endedAt: new Date(wallMs - change.absentForMs),
    reason: change.reason,
  }
}

/** Escapes text for chat. A task's output must not be able to add a line, a disguised link, or a mention of a whole channel. */
function escapeForChat(line: string): string {
  return escapeControls(line)
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('](', '] (')
    .replace(/@(?=all|channel|everyone|here)/gi, '@\u200b')
}
