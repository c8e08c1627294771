import t from 'tap'
import { findHosts } from '../../../../../lib/features/problems/doctor/hosts.js'

t.test('hosts with the same problem share a warning', async (t) => {
  const problems = [{ check: 'firewall', text: 'closed', remedy: 'open' }] as const
  const reports = ['a', 'b', 'c'].map((node) => ({ node, nodeName: node, problems: node === 'b' ? [] : problems }))
  // `findHosts` returns one finding for each kind of check. The state `watch` is a warning.
  t.match(findHosts(reports), [{ state: 'fine' }, { state: 'watch', text: 'on a, c, closed', remedy: 'open' }, { state: 'fine' }])
  t.same(findHosts([]), [])
})
