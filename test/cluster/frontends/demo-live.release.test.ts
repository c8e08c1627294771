/**
 * Plays the interactive `skein demo`, with three manager and two worker processes, on a terminal in memory. The keys: `w` kills a
 * worker, `k` kills the leader, `r` restarts a dead peer, `+` scales up, `b` rolls out a broken release and `q` quits.
 */
import { PassThrough } from 'node:stream'
import { stripVTControlCharacters } from 'node:util'
import t from 'tap'
import { playLive } from '../../../lib/frontends/cli/demo/live.js'
import { eventually } from '../../support/engine.js'

t.test('the demo shows gossip, explains a lost quorum, and quits cleanly during a rollout', { timeout: 240_000 }, async (t) => {
  const written: string[] = []
  const out = { isTTY: true, columns: 100, rows: 30, write: (text: string) => written.push(stripVTControlCharacters(text)) }
  const keyboard = Object.assign(new PassThrough(), { isTTY: true, setRawMode: () => undefined })
  const exitCode = playLive(out as never, keyboard as never, 'remove')
  t.teardown(() => {
    keyboard.write('q')
    return exitCode
  })
  const screen = (): string => written.at(-1) ?? ''
  /** Presses a key, and waits until each pattern has appeared on the screen. */
  async function press(key: string, ...expected: readonly RegExp[]): Promise<void> {
    const from = written.length
    keyboard.write(key)
    for (const pattern of expected) {
      await eventually(String(pattern), () => written.slice(from).some((text) => pattern.test(text))).catch((error: unknown) => {
        throw new Error(`${String(error)}\n${screen()}`)
      })
      t.pass(String(pattern))
    }
  }

  await press('', /web 5 of 5 running/)
  await press('w', /gossip: \w+ suspects w1/, /declares w1 dead/, /^w1 +dead +worker +– +dead /m)
  await press('r', /gossip: w1 is alive again/, /w1 is back/)

  await press('k', /you killed m1/, /^m[23] .*★ leader/m)
  await press('k', /you killed m[23]/)
  const dead = screen().match(/^m\d(?= +dead)/gm) ?? []
  t.equal(dead.length, 2)
  t.notMatch(screen(), new RegExp(`demo_web\\.\\d +(${dead.join('|')}) +running`))
  await press('+', /scaling waits for a quorum: press r/)
  await press('r', /m1 is back/)

  await press('b', /rolling out a release that crashes/)
  keyboard.write('q')
  t.equal(await exitCode, 0)
  const last = written.slice(written.indexOf('stopping everything…\n') - 1)
  t.strictSame(last, ['\n', 'stopping everything…\n', 'stopped; nothing is left behind\n'])
})
