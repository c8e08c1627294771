/**
 * A backlog is a buffer of recent numbered messages in the leader's memory. A leader that hands over sends its backlogs to its
 * successor in pages, newest messages first. Tests that they can be rebuilt from all pages, or from only the first ones.
 */
import t from 'tap'
import { fromPages, toPages } from '../../../lib/model/apps/backlog-pages.js'
import { MessageBacklog } from '../../../lib/model/apps/topic-backlog.js'

t.test('a handover keeps the numbering, and one that is cut short keeps the newest messages of each backlog', async (t) => {
  const messages = (length: number) => Array.from({ length }, (_, at) => ({ data: new Uint8Array(1), number: 101 + at }))
  // Three backlogs of 2,500, 3 and 0 messages, numbered from 101. Each is labelled with its length.
  const pages = toPages([2_500, 3, 0].map((label) => ({ label, backlog: MessageBacklog.endingAt(100 + label, messages(label)) })))
  // Rebuilds the backlogs from `count` pages. Describes each by the numbers of its last dropped, newest and oldest kept message.
  const received = (count: number) =>
    fromPages(pages.slice(0, count)).map(({ backlog }) => `${backlog.gone} ${backlog.newest} ${backlog.shift()?.number}`)
  t.strictSame(received(pages.length), ['100 2600 101', '100 103 101', '100 100 undefined'])
  // A page holds 1,000 messages: all 3 of the second backlog, and the newest 997 of the first.
  t.strictSame(received(1), ['1603 2600 1604', '100 103 101', '100 100 undefined'])
  t.strictSame(received(0), [])
})
