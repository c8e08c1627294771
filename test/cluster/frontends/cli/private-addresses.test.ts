/** Tests the CLI's hint for an unreachable cluster whose connection string lists only private IP addresses. */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

t.test('a connection failure gets a hint only if all addresses are private', async (t) => {
  const connect = () => Promise.reject(new SkeinError('ERR_SKEIN_UNREACHABLE', 'no answer', { address: '' }))
  const rows = { '10.0.0.1:7470,[fd00::1]:7470': true, '10.0.0.1:7470,192.0.2.1:7470': false, 'a.test:7470': false }
  for (const [addresses, isHinted] of Object.entries(rows)) {
    const deps = fakeDeps({ env: { SKEIN_CONNECT: `skein://key@${addresses}` }, connect })
    await run(deps, 'status')
    t.equal(deps.err().includes('are private'), isHinted, addresses)
  }
})
