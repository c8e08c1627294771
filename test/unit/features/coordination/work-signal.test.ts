/** Tests which aborts count as noticed by the app. */
import { execFileSync } from 'node:child_process'
import t from 'tap'

function isSeenUnder(setUp: string): string {
  const module = new URL('../../../../lib/features/coordination/work-signal.js', import.meta.url)
  const code = `${setUp}; const own = new (await import('${module}')).WorkSignal(() => {}); own.abort(1); console.log(own.isSeen)`
  return execFileSync(process.execPath, ['--input-type=module', '--eval', code], { encoding: 'utf8' }).trim()
}

t.test('outside Node, an abort without a listener counts as noticed, because fetch may follow it without a trace', async (t) => {
  t.strictSame([isSeenUnder(''), isSeenUnder("process.versions.bun = '1.5.0'")], ['false', 'true'])
})
