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
const textCharsMax = 3_800

export function messageOfChanges(changes: readonly EpisodeChange[], sender: WebhookSender): string {
  const more = changes.length > linesMax ? [`and ${changes.length - linesMax} more; see skein status`] : []
  const shown = changes.slice(0, linesMax)
  const lines = [...shown.map((change) => lineOf(change, Math.floor(textCharsMax / Math.max(2, shown.length)))), ...more]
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

function lineOf(change: EpisodeChange, charsMax: number): string {
  if (change.type === 'ended')
    return change.reason === undefined
      ? `✅ Ended: ${change.notice.title}`
      : `⚪ Closed: ${change.notice.title} (${change.reason})`
  const { severity, title, detail, remedy } = change.problem
  const head = `${severity === 'critical' ? '🔴 Critical' : '🟡 Warning'}: ${title}${detail && `: ${detail}`}`
  const advice = truncateText(remedy, Math.max(Math.floor(charsMax / 2), charsMax - head.length))
  return `${truncateText(head, charsMax - advice.length)} → ${advice}`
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
