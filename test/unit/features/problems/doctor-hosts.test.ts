/**
 * Tests how `skein doctor` turns the results of host checks into findings, including results from older and newer releases. The
 * state `watch` is a warning.
 */
import t from 'tap'
import { checkHosts } from '../../../../lib/control/manager/engines/check-hosts.js'
import { findHosts } from '../../../../lib/features/problems/doctor/hosts.js'
import type { HostReason } from '../../../../lib/model/reasons/host.js'

function findingFor(text: string, reason?: HostReason) {
  return findHosts([
    { node: 'id', nodeName: 'a', problems: [{ check: 'rights', text, remedy: '', ...(reason && { reason }) }] },
  ])[0]
}

t.test('a check that was not made is recognised by its code, or by the text of an older manager', async (t) => {
  t.equal(findingFor('reworded', { code: 'unchecked', why: '' })?.unknown, true)
  t.equal(findingFor('not checked: no answer')?.unknown, true)
})

t.test('a result with an unknown code is shown as a warning with its text', async (t) => {
  t.has(findingFor('something new', { code: 'newer' } as never), { state: 'watch', text: 'on a, something new' })
})

t.test('a host whose disk is stalled is reported without waiting for its check', async (t) => {
  const nodes = ['a', 'b'].map((id) => ({ id, name: id, state: 'ready', description: { drivers: ['docker'] } }))
  const asked: string[] = []
  const call = async (id: string) => {
    asked.push(id)
    return []
  }
  const deps = {
    store: { view: () => ({ nodes: () => nodes, hostCheck: () => undefined }) },
    engines: { call },
    load: (id: string) => ({ writeAgeMs: id === 'a' ? 20_000 : 0 }),
  }
  const reports = await checkHosts(deps as never, undefined, { deadlineMs: 60_000 } as never)
  t.same(asked, ['b'])
  t.match(findHosts(reports)[0], { unknown: true, text: /the disk of a takes no writes/ })
})
