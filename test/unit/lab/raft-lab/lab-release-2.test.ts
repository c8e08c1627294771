/** Tests that old links to the Raft lab, which each encode a simulated run, still replay to the same state. */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { formatLink, parseLink } from '../../../../lib/lab/raft-lab/link.js'
import { Timeline } from '../../../../lib/lab/raft-lab/timeline.js'

/** What the page of release 2 showed in Chromium for its ten lessons and for random scripts. Never regenerate it from this code. */
const recorded = JSON.parse(
  readFileSync(new URL('../../../../../test/unit/lab/raft-lab/lab-release-2.json', import.meta.url), 'utf8'),
) as {
  link: string
}[]

t.test('links of release 2 give the same roles, terms, logs and messages in flight', async (t) => {
  t.ok(recorded.length >= 22)
  for (const expected of recorded) {
    const { link, cluster } = new Timeline(parseLink(expected.link))
    const servers = [...cluster.servers.values()].map((server) => {
      const { id, role, term, log } = server.view()
      const cells = log.slice(server.node.raft.log.firstIndex() - 1).map((cell) => `${cell.text} ${cell.term}`)
      return [`S${id}: ${server.power === 'up' ? role : server.power}`, `term ${term}`, ...cells].join(', ')
    })
    const flights = [...cluster.network.flights.values()].map(({ message }) => `${message.from}>${message.to}`)
    t.same({ link: formatLink(link), servers, flights: flights.slice(0, 100).join(' ') }, expected)
  }
})
