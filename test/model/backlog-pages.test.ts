/**
 * Tests that backlogs of numbered messages can be split into pages for a handover, and rebuilt from all pages or only the first
 * ones. Each expected string gives the numbers of the last dropped message, the newest and the oldest kept.
 */
import t from 'tap'
import { fromPages, toPages } from '../../lib/model/apps/backlog-pages.js'
import { MessageBacklog } from '../../lib/model/apps/topic-backlog.js'

t.test('a handover keeps the numbering, and one that is cut short keeps the newest messages of each backlog', async (t) => {
  const messages = (length: number) => Array.from({ length }, (_, at) => ({ data: new Uint8Array(1), number: 101 + at }))
  const pages = toPages([2_500, 3, 0].map((label) => ({ label, backlog: MessageBacklog.endingAt(100 + label, messages(label)) })))
  const received = (count: number) =>
    fromPages(pages.slice(0, count)).map(({ backlog }) => `${backlog.gone} ${backlog.newest} ${backlog.shift()?.number}`)
  t.strictSame(received(pages.length), ['100 2600 101', '100 103 101', '100 100 undefined'])
  t.strictSame(received(1), ['1603 2600 1604', '100 103 101', '100 100 undefined'])
  t.strictSame(received(0), [])
})
