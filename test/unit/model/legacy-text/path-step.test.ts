import * as fc from 'fast-check'
import t from 'tap'
import { type LegacyPathStepReason, legacyPathStepText, withoutPublisher } from '../../../../lib/model/legacy-text/path-step.js'

const texts: Record<string, LegacyPathStepReason> = {
  'port 80 is published by service web': { code: 'published-port', port: 80, service: 'web' },
  'service web is asleep, and the next request wakes it': { code: 'asleep', service: 'web', canWake: true },
  'service web is asleep, and cannot wake without a quorum; see skein status': { code: 'asleep', service: 'web', canWake: false },
}

t.test('each reason has its text', async (t) => {
  for (const [text, reason] of Object.entries(texts)) t.equal(legacyPathStepText(reason), text)
})

t.test('every name is hidden from other namespaces', async () => {
  const holds = (service: string): boolean =>
    withoutPublisher(legacyPathStepText({ code: 'published-port', port: 80, service })) === 'port 80 is published by a service'
  await fc.assert(fc.property(fc.stringMatching(/^[\w-]{1,63}$/), holds), { seed: 1 })
})
