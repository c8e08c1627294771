import t from 'tap'
import { type Attempt, withConnection } from '../../../lib/features/routes/why.js'
import type { PathStep } from '../../../lib/protocol/contract/routes.js'

async function verdictOf(outcomes: readonly Attempt['outcome'][], name: PathStep['state'] = 'ok', task = 'has 1') {
  const steps: PathStep[] = [
    { step: 'name', state: name, text: '' },
    { step: 'listening node', state: 'ok', text: '' },
    { step: 'route', state: 'ok', text: 'port 80 is published by service web' },
    { step: 'healthy task', state: 'ok', text: `service web ${task}` },
  ]
  const attempt = async (address: string) => ({ address, outcome: address }) as Attempt
  const answer = await withConnection({ url: '', steps }, outcomes, 80, attempt)
  return answer.broken?.step ?? (answer.steps[1]?.unknown ? 'unknown' : answer.steps[1]?.state)
}

t.test("the caller's connection is good, bad or unknown", async (t) => {
  t.equal(await verdictOf(['open']), 'ok')
  t.equal(await verdictOf(['silent']), 'listening node')
  t.equal(await verdictOf(['refused', 'untried']), 'listening node')
  t.equal(await verdictOf(['open', 'silent']), 'warning')
  t.equal(await verdictOf(['open', 'untried']), 'unknown')
  t.equal(await verdictOf(['own']), 'unknown')
  t.equal(await verdictOf(['silent'], 'warning'), 'unknown', 'a router may forward only from outside')
  t.equal(await verdictOf(['open'], 'ok', 'is asleep'), 'unknown')
})
