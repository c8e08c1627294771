/**
 * Tests `RecentLog`, a peer's bounded record of its latest log entries. It redacts everything that could contain a secret, and
 * keeps a message only as one of the allowed `logPhrases`.
 */
import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { logPhrases } from '../../../../lib/features/problems/report/log-phrases.js'
import { RecentLog } from '../../../../lib/features/problems/report/recent-log.js'

const clock = { wallMs: () => 0 }

t.test('an entry keeps only known phrases, names, numbers and system error codes', async (t) => {
  const log = new RecentLog(silentLogger, clock)
  log.logger.debug({}, 'session opened')
  log.logger.warn({ task: 'a.1.1', attempt: 2, why: 'ESECRET ENOSPC secret' }, 'could not stop a task: secret')
  log.logger.error({ error: new Error('secret'), more: { secret: 1 }, list: ['secret'] }, 'secret')
  t.match(log.entries(), [
    { phrase: 'could not stop a task', fields: { task: 'a.1.1', attempt: 2, why: 'ENOSPC (withheld)' } },
    { level: 'error', phrase: '(withheld)' },
  ])
  t.notMatch(JSON.stringify(log.entries()), /secret/i)
})

t.test('the log is bounded, and repeats push nothing out', async (t) => {
  const log = new RecentLog(silentLogger, clock)
  for (let count = 0; count < 300; count++) log.logger.info({ node: `n${count}` }, 'session opened')
  for (let count = 0; count < 300; count++) log.logger.warn({ count }, 'still waiting')
  t.match(log.entries(), { length: 200, 0: { fields: { node: 'n101' } }, 199: { count: 300 } })
})

t.test('the phrases are sorted, and each is still logged somewhere', async (t) => {
  const lib = new URL('../../../../../lib/', import.meta.url)
  const source = readdirSync(lib, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts') && !path.endsWith('log-phrases.ts'))
    .map((path) => readFileSync(new URL(path, lib), 'utf8'))
    .join()
  t.same(logPhrases, logPhrases.toSorted())
  t.same(
    logPhrases.filter((phrase) => !source.includes(phrase)),
    [],
  )
})
