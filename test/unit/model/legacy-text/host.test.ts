import * as fc from 'fast-check'
import t from 'tap'
import {
  driverProblemOf,
  hostReasonOf,
  legacyDriverText,
  legacyHostText,
  legacySocketDenied,
} from '../../../../lib/model/legacy-text/host.js'
import type { HostReason } from '../../../../lib/model/reasons/host.js'

const texts: Record<string, HostReason> = {
  'not checked: no container can start': { code: 'unchecked', why: 'no container can start' },
  'the Docker engine at /d.sock refuses this user': { code: 'socket-denied', socket: '/d.sock' },
  'the peer may not open port 80': { code: 'missing-capabilities', capabilities: ['CAP_NET_BIND_SERVICE'] },
  'the peer may not serve names to containers or open port 80': {
    code: 'missing-capabilities',
    capabilities: ['CAP_NET_ADMIN', 'CAP_NET_BIND_SERVICE'],
  },
  'the firewall of the host drops what containers send to their node': { code: 'firewall-blocks' },
  'containers find each other by name only on this node: ip is missing': { code: 'local-names-only', why: 'ip is missing' },
  'the host resolves outside names, but its containers do not': { code: 'no-outside-names' },
  'containers resolve no name of a service': { code: 'no-service-names' },
  'containers resolve names, but cannot connect': { code: 'no-connections' },
  'something new': { code: 'other', text: 'something new' },
}

t.test('the texts of 0.6.0 translate in both directions, also in the status of a driver', async (t) => {
  for (const [text, reason] of Object.entries(texts)) {
    t.strictSame(hostReasonOf(text), reason)
    t.equal(legacyHostText(reason), text)
    t.equal(legacyDriverText(reason, 'run: a'), `${text}; run: a`)
    t.strictSame(driverProblemOf(`${text}; run: a; b`), { reason, text, remedy: 'run: a; b' })
  }
  t.equal(legacySocketDenied, 'refuses this user; add the user to the group docker')
})

t.test('no text is changed by a round trip', async () => {
  const piece = fc.oneof(fc.constantFrom('\n', '; ', ...Object.keys(texts)), fc.string())
  const text = fc.array(piece, { maxLength: 3 }).map((pieces) => pieces.join(''))
  await fc.assert(
    fc.property(text, (each) => legacyHostText(hostReasonOf(each)) === each),
    { seed: 1, numRuns: 2_000 },
  )
})
