/** Tests how skein runs the user's hook that publishes the DNS record for an ACME DNS-01 challenge. */
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { systemClock } from '../../../../lib/base/system.js'
import { challengeRecord, runDnsCommand } from '../../../../lib/features/routes/dns-command.js'
import { needsPrograms } from '../../../support/programs.js'

const record = challengeRecord('*.a.test', '-$(exit 1) x')
const run = (command: string[], timeoutMs = 60_000) =>
  runDnsCommand('present', record, {
    command,
    timeoutMs,
    clock: systemClock,
    logger: silentLogger,
    signal: new AbortController().signal,
  })

t.test(
  'the DNS command gets its three arguments unchanged, and each kind of failure has its own message',
  needsPrograms('sh', 'sleep'),
  async (t) => {
    await t.resolves(run(['sh', '-c', `[ "$1|$2|$3|$#" = 'present|_acme-challenge.a.test.|-$(exit 1) x|3' ]`, 'hook']))
    await t.rejects(run(['sh', '-c', 'exit 4']), /exited with exit code 4 at "present _acme-challenge.a.test."/)
    await t.rejects(run(['sh', '-c', 'sleep 600; true'], 20), /did not finish within 0.02 s/)
    await t.rejects(run(['/no/such/hook']), /could not be started \(ENOENT\)/)
  },
)
